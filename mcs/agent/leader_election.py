"""Leader election by a Lease, as client-go does it (``tools/leaderelection``).

No two clocks are compared. A candidate waits until the Lease has not changed for its whole
duration by the candidate's own clock; the leader stops earlier, by its own clock, counted from
before it sent its last successful renewal. Each write carries the resourceVersion that was read, so
of two candidates one wins.

The Lease also keeps what this cluster's agents know of the two streams (``KnownLog``): so the next
leader detects another log, or one that lost messages.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Final

import msgspec

from mcs.errors import BadSettings, ClusterError, LeadershipLost, NotFound
from mcs.kubernetes.kinds import LEASES, Lease, LeaseSpec
from mcs.log.checked_log import KnownLog
from mcs.names import Keys
from mcs.ports import Clock, Cluster, Stream
from mcs.runtime.timestamps import timestamp
from mcs.settings import LeaseSettings

_logger = logging.getLogger(__name__)
_LOGS: Final = "logs"  # the annotation's word


class LeaderElector:
    """One candidate in ``cluster``; ``identity`` is unique to the process.

    ``known`` is, after ``acquire``, what earlier leaders knew of the streams. The leader updates
    it, and each renewal writes it to the Lease.
    """

    def __init__(
        self, cluster: Cluster, clock: Clock, keys: Keys, settings: LeaseSettings, identity: str
    ) -> None:
        self.identity = identity
        self.known: dict[Stream, KnownLog] = {}
        self._cluster = cluster
        self._clock = clock
        self._settings = settings
        self._annotation = keys.key(_LOGS)
        self._uid = ""  # the Lease's
        self._renewed_s: float | None = None  # monotonic, before the renewal was sent
        self._observed: tuple[LeaseSpec, float] | None = None  # another's record, since when
        self._holder = ""
        self._unknown: dict[str, KnownLog] = {}

    @property
    def name(self) -> str:
        """Namespace and name of the Lease."""
        return f"{self._settings.namespace}/{self._settings.name}"

    def is_leader(self) -> bool:
        """Whether this process still leads, by its own clock."""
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
        """Renew the Lease until cancelled.

        Raises:
            LeadershipLost: another process holds the Lease, or it could not be renewed in time.
        """
        while True:
            await self._clock.sleep(self._settings.retry_s)
            expired = not self.is_leader()  # another may have led meanwhile: ``known`` is stale
            renewed = await self._try_acquire_or_renew(load_known=False)
            if not renewed and self._holder not in {"", self.identity}:
                self._renewed_s = None
                raise LeadershipLost(f"{self._holder} leads now")
            if expired or not self.is_leader():
                self._renewed_s = None
                raise LeadershipLost(f"the Lease was not renewed for {self._settings.renew_s} s")

    async def save(self) -> None:
        """Write ``known`` to the Lease now, for the next leader. Raises nothing."""
        if self.is_leader():
            await self._try_acquire_or_renew(load_known=False)

    async def release(self) -> None:
        """Give the Lease up, so that another may lead at once. Raises nothing: it expires, too."""
        if not self.is_leader():
            return
        self._renewed_s = None
        try:
            lease = await self._read()
            if lease.spec.holder_identity == self.identity:
                await self._write(lease, {"holderIdentity": None, "leaseDurationSeconds": 1})
        except ClusterError as error:
            _logger.warning("Lease %s is not released: %s", self.name, error)

    async def _try_acquire_or_renew(self, *, load_known: bool) -> bool:
        """Make one attempt; returns whether it succeeded. ``load_known``: also load ``known`` from
        the Lease.
        """
        sent_s = self._clock.monotonic()
        try:
            async with asyncio.timeout(self._settings.renew_s):
                if not await self._update(load_known=load_known):
                    return False
        except (ClusterError, TimeoutError) as error:
            _logger.warning("Lease %s: %s", self.name, str(error) or "no answer")
            return False
        self._renewed_s = sent_s
        self._holder = self.identity
        return True

    async def _update(self, *, load_known: bool) -> bool:
        try:
            lease = await self._read()
        except NotFound:
            if load_known:
                self.known = {}  # an operator deletes the Lease to have another log accepted
            await self._create()
            return True
        self._holder = lease.spec.holder_identity or ""
        if self._holder not in {"", self.identity} and not self._expired(lease.spec):
            return False
        if load_known:
            self._read_known(lease)
        self._uid = lease.metadata.uid
        await self._write(lease, self._spec(lease.spec))
        return True

    def _expired(self, spec: LeaseSpec) -> bool:
        now_s = self._clock.monotonic()
        if self._observed is None or self._observed[0] != spec:
            self._observed = spec, now_s
        duration_s = spec.lease_duration_seconds or self._settings.duration_s
        return now_s >= self._observed[1] + duration_s

    def _read_known(self, lease: Lease) -> None:
        """Load ``known`` from the Lease. Of the positions that this process knows from an earlier
        term, later ones are kept, unless an operator has deleted the Lease since.
        """
        text = (lease.metadata.annotations or {}).get(self._annotation, "{}")
        try:
            found = msgspec.json.decode(text, type=dict[str, KnownLog])
        except (msgspec.DecodeError, RecursionError) as error:
            raise BadSettings(
                f"the log positions in the Lease {self.name} cannot be read ({error}), so a loss "
                "of messages would go unnoticed: start the version that wrote them; or, if "
                f"`mcs verify` finds nothing, remove the annotation {self._annotation}"
            ) from error
        known = {stream: found.pop(stream) for stream in Stream if stream in found}
        self._unknown = found  # of a newer version
        for stream, mine in self.known.items() if lease.metadata.uid == self._uid else ():
            theirs = known.setdefault(stream, mine)
            if theirs.identity == mine.identity and theirs.position < mine.position:
                known[stream] = mine
        self.known = known

    def _spec(self, before: LeaseSpec) -> dict[str, object]:
        now = timestamp(self._clock.now())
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
            "spec": self._spec(LeaseSpec()) | {"leaseTransitions": 0},
        }
        await self._cluster.create(LEASES, manifest, namespace=settings.namespace)

    async def _write(self, lease: Lease, spec: dict[str, object]) -> None:
        metadata = {
            "resourceVersion": lease.metadata.resource_version,
            "annotations": {
                self._annotation: msgspec.json.encode(self._unknown | self.known).decode()
            },
        }
        await self._cluster.patch(
            LEASES,
            self._settings.name,
            {"metadata": metadata, "spec": spec},
            namespace=self._settings.namespace,
        )
