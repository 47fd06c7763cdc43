"""Leader election with a Lease, modeled on client-go's `tools/leaderelection`.

The clocks of different processes are never compared. A candidate waits until, by its own clock, the
Lease has not changed for its full duration. The leader gives up earlier, counting from just before
it sent its last successful renewal. Each write carries the resourceVersion that was read, so only
one of two competing candidates wins.

An annotation of the Lease also stores the last known position in both streams
(`StreamFingerprint`). With it, the next leader detects a log that was replaced or has lost
messages.
"""

from __future__ import annotations

import asyncio
import logging
from collections.abc import Callable
from typing import Final

import msgspec

from mcs.errors import BadSettings, ClusterError, LeadershipLost, NotFound
from mcs.kubernetes.kinds import LEASES, Lease, LeaseSpec
from mcs.log.checked_log import StreamFingerprint
from mcs.names import Keys
from mcs.ports import Clock, Cluster, Stream
from mcs.runtime.timestamps import format_metav1_micro_time
from mcs.settings import LeaseSettings

_logger = logging.getLogger(__name__)
# The name of the Lease annotation that records how far the agent has read the event log. Do not
# change this name, because existing Leases use it.
_LOG_POSITIONS_ANNOTATION: Final = "logs"


class LeaderElector:
    """A candidate for the Lease that elects the leading agent of a cluster.

    Attributes:
        identity: The holder identity, which is unique to this process.
        known: The last known position in each stream. `acquire` loads it from the Lease. The leader
            updates it, and each renewal writes it back.
        get_annotations: Returns further annotations for each renewal. None removes an annotation.
    """

    def __init__(
        self, cluster: Cluster, clock: Clock, keys: Keys, settings: LeaseSettings, identity: str
    ) -> None:
        self.identity = identity
        self.known: dict[Stream, StreamFingerprint] = {}
        self.get_annotations: Callable[[], dict[str, str | None]] = dict
        self._cluster = cluster
        self._clock = clock
        self._settings = settings
        self._annotation = keys.key(_LOG_POSITIONS_ANNOTATION)
        self._lease_uid = ""
        # The monotonic time just before the last successful renewal was sent.
        self._renewed_s: float | None = None
        # The last Lease spec of another holder, and the monotonic time when it was first seen.
        self._observed: tuple[LeaseSpec, float] | None = None
        self._holder = ""
        # The Lease records a log position for each JetStream stream. A newer mcs version might have
        # recorded streams that this version does not know. Their positions are kept in this
        # dictionary and written back to the Lease unchanged.
        self._unknown_streams: dict[str, StreamFingerprint] = {}

    @property
    def name(self) -> str:
        """The `namespace/name` of the Lease."""
        return f"{self._settings.namespace}/{self._settings.name}"

    def is_leader(self) -> bool:
        """Return whether this process is still the leader, according to its own clock."""
        if self._renewed_s is None:
            return False
        return self._clock.monotonic() < self._renewed_s + self._settings.renew_s

    async def acquire(self) -> None:
        """Wait until this process is the leader."""
        while not await self._try_acquire_or_renew(load_known=True):
            _logger.debug("%s: the Lease %s is held by %s", self.identity, self.name, self._holder)
            await self._clock.sleep(self._settings.retry_s)
        _logger.info("%s became leader", self.identity)

    async def renew(self) -> None:
        """Renew the Lease periodically until cancelled.

        Raises:
            LeadershipLost: Another process holds the Lease, or a renewal came too late.
        """
        while True:
            await self._clock.sleep(self._settings.retry_s)
            # Check whether this process's leadership expired during the sleep. If it did, another
            # process might have been the leader in the meantime, and the log positions in
            # `self.known` might be outdated. This process must then give up leadership even if the
            # renewal succeeds.
            expired = not self.is_leader()
            renewed = await self._try_acquire_or_renew(load_known=False)
            if not renewed and self._holder not in {"", self.identity}:
                self._renewed_s = None
                raise LeadershipLost(f"{self._holder} has taken over the Lease")
            if expired or not self.is_leader():
                self._renewed_s = None
                raise LeadershipLost(f"the Lease was not renewed for {self._settings.renew_s} s")

    async def save_log_positions_in_lease(self) -> None:
        """Save the known event log positions in the Lease immediately, for the next leader.

        Failures are only logged.
        """
        if self.is_leader():
            await self._try_acquire_or_renew(load_known=False)

    async def release(self) -> None:
        """Release the Lease, so that another process can take over immediately.

        A failure is only logged, because the Lease expires anyway.
        """
        if not self.is_leader():
            return
        self._renewed_s = None
        try:
            lease = await self._read()
            if lease.spec.holder_identity == self.identity:
                await self._write(lease, {"holderIdentity": None, "leaseDurationSeconds": 1})
        except ClusterError as error:
            _logger.warning("cannot release Lease %s: %s", self.name, error)

    async def _try_acquire_or_renew(self, *, load_known: bool) -> bool:
        """Try once to acquire or renew the Lease, and return whether that succeeded.

        Args:
            load_known: Whether to also load `known` from the Lease.
        """
        sent_s = self._clock.monotonic()
        try:
            async with asyncio.timeout(self._settings.renew_s):
                if not await self._update(load_known=load_known):
                    return False
        except (ClusterError, TimeoutError) as error:
            _logger.warning("cannot update Lease %s: %s", self.name, str(error) or "timed out")
            return False
        # This process counts the Lease duration from the time when it sent the request. Other
        # candidates count from the later time when they see the updated Lease. As a result, this
        # process always stops leading before another candidate takes over.
        self._renewed_s = sent_s
        self._holder = self.identity
        return True

    async def _update(self, *, load_known: bool) -> bool:
        try:
            lease = await self._read()
        except NotFound:
            if load_known:
                # An operator deletes the Lease to make the agent accept a new event log. The Lease
                # does not exist, so forget the positions that were recorded for the previous log.
                self.known = {}
            await self._create()
            return True
        self._holder = lease.spec.holder_identity or ""
        if self._holder not in {"", self.identity} and not self._is_expired(lease.spec):
            return False
        if load_known:
            self._load_positions(lease)
        self._lease_uid = lease.metadata.uid
        await self._write(lease, self._build_spec(lease.spec))
        return True

    def _is_expired(self, spec: LeaseSpec) -> bool:
        """Return whether the Lease has been unchanged for its duration, by the local clock."""
        now_s = self._clock.monotonic()
        if self._observed is None or self._observed[0] != spec:
            self._observed = spec, now_s
        duration_s = spec.lease_duration_seconds or self._settings.duration_s
        return now_s >= self._observed[1] + duration_s

    def _load_positions(self, lease: Lease) -> None:
        """Load the last known event log positions from the Lease's annotation into `known`.

        If this process remembers a later position from an earlier term, that position is kept,
        unless an operator has deleted the Lease since then.
        """
        text = (lease.metadata.annotations or {}).get(self._annotation, "{}")
        try:
            positions = msgspec.json.decode(text, type=dict[str, StreamFingerprint])
        except (msgspec.DecodeError, RecursionError) as error:
            raise BadSettings(
                f"cannot parse the log positions in Lease {self.name} ({error}), so lost messages "
                "could not be detected: run the version of mcs that wrote them, or remove the "
                f"annotation {self._annotation} if `mcs verify` reports no problems"
            ) from error
        known = {stream: positions.pop(stream) for stream in Stream if stream in positions}
        self._unknown_streams = positions
        for stream, remembered in (
            self.known.items() if lease.metadata.uid == self._lease_uid else ()
        ):
            stored = known.setdefault(stream, remembered)
            if stored.identity == remembered.identity and stored.position < remembered.position:
                known[stream] = remembered
        self.known = known

    def _build_spec(self, before: LeaseSpec) -> dict[str, object]:
        now = format_metav1_micro_time(self._clock.now())
        spec: dict[str, object] = {
            "holderIdentity": self.identity,
            "leaseDurationSeconds": self._settings.duration_s,
            "renewTime": now,
        }
        if before.holder_identity != self.identity:
            spec |= {"acquireTime": now, "leaseTransitions": (before.lease_transitions or 0) + 1}
        return spec

    async def _read(self) -> Lease:
        settings = self._settings
        return await self._cluster.get(LEASES, settings.name, namespace=settings.namespace)

    async def _create(self) -> None:
        settings = self._settings
        manifest = {
            "apiVersion": LEASES.api,
            "kind": LEASES.name,
            "metadata": {"name": settings.name, "namespace": settings.namespace},
            "spec": self._build_spec(LeaseSpec()) | {"leaseTransitions": 0},
        }
        await self._cluster.create(LEASES, manifest, namespace=settings.namespace)

    async def _write(self, lease: Lease, spec: dict[str, object]) -> None:
        metadata = {
            "resourceVersion": lease.metadata.resource_version,
            "annotations": {
                self._annotation: msgspec.json.encode(self._unknown_streams | self.known).decode(),
                **self.get_annotations(),
            },
        }
        await self._cluster.patch(
            LEASES,
            self._settings.name,
            {"metadata": metadata, "spec": spec},
            namespace=self._settings.namespace,
        )
