"""The messages that `kubectl mcs` and the query server exchange, and their encoding.

Commands and query servers of different versions exchange these messages, so field names must not
change.
"""

from __future__ import annotations

import zlib
from typing import Final, TypeVar

import msgspec

from mcs import errors
from mcs.errors import BadSettings, McsError
from mcs.query.errors import NotInLog
from mcs.query.listings.claims import ClaimRow
from mcs.query.listings.pods import PodFilter, PodRow
from mcs.runtime.control.queries import QueryKind, QueryResponse

MAX_MANIFEST_BYTES: Final = 8 << 20
"""The size limit of a manifest as uncompressed JSON."""
MAX_ANSWER_BYTES: Final = 64 << 20
"""The size limit of an answer as uncompressed JSON."""

_ERROR_KINDS: Final[dict[str, type[McsError]]] = {
    each.__name__: each
    for each in (NotInLog, *vars(errors).values())
    # Leave out `AppendRejected`, because its constructor needs more than a message. Queries never
    # append to the event log, so they never raise that error.
    if isinstance(each, type) and issubclass(each, McsError) and each is not errors.AppendRejected
}

_T = TypeVar("_T")


class ScopedQuery(
    msgspec.Struct, frozen=True, kw_only=True, omit_defaults=True, forbid_unknown_fields=True
):
    """The base class of the queries to the query server, with the arguments that they all share.

    An older server refuses an argument that it does not know, because ignoring the argument would
    give a wrong answer.

    Attributes:
        at: The point in time as the user wrote it, or an empty string for the present.
    """

    at: str = ""


class PodsQuery(ScopedQuery, frozen=True, kw_only=True):
    """The arguments of `mcs get pods`.

    The server overrides the filter's source and namespace with those that the user may access.
    """

    filter: PodFilter


class ClaimsQuery(ScopedQuery, frozen=True, kw_only=True):
    """The arguments of `mcs get claims`. The command applies its filters to the answer."""


class WhyQuery(ScopedQuery, frozen=True, kw_only=True):
    """The arguments of `mcs why`. `kind` is the kind of a workload, and is empty for a pod."""

    name: str
    kind: str = ""


class AskQuery(ScopedQuery, frozen=True, kw_only=True):
    """The arguments of `mcs ask`.

    Attributes:
        manifest: The Kubernetes objects, as a compressed JSON list. The server decompresses the
            list only in a child process, whose memory is limited.
        default_namespace: The namespace of the objects that do not specify one.
        assume_elected: Whether pods count as elected even without the `elect` annotation.
        podless_kinds: Kinds that mcs does not know, and that count as creating no pods.
    """

    manifest: bytes
    default_namespace: str
    assume_elected: bool = False
    podless_kinds: tuple[str, ...] = ()


QUERY_TYPES: Final[dict[QueryKind, type[ScopedQuery]]] = {
    QueryKind.PODS: PodsQuery,
    QueryKind.CLAIMS: ClaimsQuery,
    QueryKind.WHY: WhyQuery,
    QueryKind.ASK: AskQuery,
}


class ScopedPodList(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to a `PodsQuery`.

    Attributes:
        time_ns: The Unix time that the answer describes.
        source: The cluster in which the pods were created.
    """

    time_ns: int
    source: str
    pods: list[PodRow]


class ScopedClaimList(msgspec.Struct, frozen=True, kw_only=True):
    """The answer to a `ClaimsQuery`, which describes the Unix time `time_ns`."""

    time_ns: int
    claims: list[ClaimRow]


def decode_compressed_json(data: bytes, expected: type[_T], max_bytes: int) -> _T:
    """Decompress and decode JSON, without expanding more than `max_bytes`.

    Raises:
        ValueError: The data is damaged, has the wrong type, or exceeds the limit.
    """
    decompressor = zlib.decompressobj()
    try:
        expanded = decompressor.decompress(data, max_bytes + 1)
        if len(expanded) > max_bytes:
            raise ValueError(f"it is larger than {max_bytes >> 20} MiB")
        return msgspec.json.decode(expanded, type=expected)
    except (zlib.error, msgspec.DecodeError, RecursionError) as error:
        raise ValueError(str(error)) from error


def decode_answer(response: QueryResponse, expected: type[_T]) -> _T:
    """Decode the query server's response into the type `expected`, or raise the reported error.

    Raises:
        McsError: The response reports an error. The exception has the class of the original error.
    """
    if response.error_kind:
        raise _ERROR_KINDS.get(response.error_kind, McsError)(response.error)
    try:
        return decode_compressed_json(response.body, expected, MAX_ANSWER_BYTES)
    except ValueError as error:
        raise BadSettings(
            f"cannot read the answer of the query server ({error}): install the version of mcs "
            "that runs in the cluster"
        ) from error
