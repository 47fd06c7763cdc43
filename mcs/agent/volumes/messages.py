"""The requests about volumes between agents. Their fields must not be renamed."""

from __future__ import annotations

from collections.abc import Awaitable
from typing import Annotated, Final, TypeVar

import msgspec

from mcs.agent.sealed.requests import SealedRequests
from mcs.errors import ClusterError, Unavailable, Unreachable
from mcs.events.event import Count
from mcs.events.volumes import GuestState
from mcs.kubernetes.kinds import Condition
from mcs.kubernetes.volumes.guest_claims import VolumeRequirements

CLAIMS_TOPIC: Final = "claims"
"""The topic on which a source answers `MountClaim` and `ReleaseClaim`."""
GUESTS_TOPIC: Final = "guests"
"""The topic on which a target answers `SyncGuest` and `DeleteGuest`."""
MAX_EVENTS: Final = 20

T = TypeVar("T")
# Names from another cluster become part of the paths of API requests.
_Name = Annotated[str, msgspec.Meta(pattern=r"^[a-z0-9][-.a-z0-9]{0,252}\Z")]


class MountClaim(msgspec.Struct, frozen=True, tag="mount"):
    """A target's request for the guest claim that a placement must mount instead of `claim`.

    If the claim is new and `guest` has the name and UID of its guest claim, the source holds it.
    """

    placement: str
    claim: _Name
    guest: tuple[_Name, _Name] | None = None


class MountAnswer(msgspec.Struct, frozen=True, kw_only=True):
    """A source's answer to `MountClaim`.

    Attributes:
        refusal: The reason why the pod cannot mount the claim in the target, if there is one.
        guest: The name of the guest claim.
        guest_uid: The UID of the guest claim that has the data of a held or remote claim.
        wanted: The properties of a new claim, for which the target may create the guest claim.
    """

    refusal: str = ""
    guest: _Name | None = None
    guest_uid: str = ""
    wanted: VolumeRequirements | None = None


class ReleaseClaim(msgspec.Struct, frozen=True, tag="release"):
    """A target's request to remove a claim's hold, because its guest claim is abandoned."""

    namespace: _Name
    claim: _Name
    guest: _Name
    guest_uid: _Name


class _GuestRequest(msgspec.Struct, frozen=True):
    namespace: _Name
    name: _Name
    uid: str


class SyncGuest(_GuestRequest, frozen=True, tag="sync"):
    """A source's request for the status of a guest claim, and for its expansion to `size`."""

    size: Count = 0
    wants_events: bool = False


class DeleteGuest(_GuestRequest, frozen=True, tag="delete"):
    """A source's request to delete a guest claim and its data."""


class GuestEvent(msgspec.Struct, frozen=True, kw_only=True):
    """A Kubernetes Event about a guest claim."""

    reason: str
    message: str
    is_warning: bool
    count: Count
    created: str


class GuestStatus(msgspec.Struct, frozen=True, kw_only=True):
    """A target's answer to `SyncGuest` or `DeleteGuest`.

    Attributes:
        state: The state of the guest claim, or None if it does not exist.
        capacity: The size of its volume in bytes, or 0 if it has no volume.
        is_retained: Whether the target may keep the volume after the guest claim is deleted.
        conditions: The conditions of the guest claim, such as `Resizing`.
        refusal: The reason why the target does not expand the volume, if there is one.
    """

    state: GuestState | None = None
    capacity: Count = 0
    is_retained: bool = True
    conditions: Annotated[tuple[Condition, ...], msgspec.Meta(max_length=16)] = ()
    events: Annotated[tuple[GuestEvent, ...], msgspec.Meta(max_length=MAX_EVENTS)] = ()
    refusal: str = ""


class _Response(msgspec.Struct, frozen=True):
    result: object = None
    error: str = ""


async def send_request(
    sealed: SealedRequests,
    cluster: str,
    request: MountClaim | ReleaseClaim | SyncGuest | DeleteGuest,
    result_type: type[T],
) -> T:
    """Send a request to the agent of `cluster`, and return its result.

    Raises:
        Unreachable: The agent did not respond, or its API request failed. A retry may succeed.
    """
    topic = GUESTS_TOPIC if isinstance(request, _GuestRequest) else CLAIMS_TOPIC
    try:
        data = await sealed.ask(cluster, topic, msgspec.msgpack.encode(request))
        response = msgspec.msgpack.decode(data, type=_Response)
        if response.result is not None:
            return msgspec.convert(response.result, result_type)
    except (Unavailable, msgspec.DecodeError) as error:
        raise Unreachable(f"no valid response from cluster {cluster}: {error}") from error
    raise Unreachable(f"a request failed in cluster {cluster}: {response.error[:500]}")


async def encode_response(result: Awaitable[object]) -> bytes:
    """Encode the result of a request's handler, or its temporary error."""
    try:
        return msgspec.msgpack.encode(_Response(await result))
    except ClusterError as error:
        return msgspec.msgpack.encode(_Response(error=error.message))
