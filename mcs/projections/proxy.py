"""A proxy: the pod in its source cluster that a delegate in some target stands in for.

What is known of it are four independent facts, as Kubernetes keeps a pod's phase apart from its
deletion: how far its run has come (``phase``), whether its object is there (``presence``), whether
its deletion was requested (``deleting``), and whether mcs released it (``release``). ``Backlog``
changes them, and keeps its indexes in line.
"""

from __future__ import annotations

from enum import IntEnum
from typing import Final

import msgspec

from mcs.events.constraints import Constraints, Dependency, Group
from mcs.events.decisions import GroupVerdict
from mcs.names import GATE
from mcs.projections.added_fields import always_hashed
from mcs.projections.equivalence import Order, Reasons, WaitingReasons
from mcs.projections.groups import Gang
from mcs.quantities import Resources


class ProxyPhase(IntEnum):
    """How far the run of a proxy has come."""

    WAITING = 0  # it has no live placement
    PLACED = 1  # it has one
    ENDED = 2  # it will not run again


class Presence(IntEnum):
    """Whether the proxy's object is in its source cluster."""

    PRESENT = 0
    GONE = 1
    REMOVED = 2  # an operator removed the source after the proxy had been placed
    RETURNED = 3  # that source joined again with the proxy, which must not be placed again


class Release(IntEnum):
    """Whether mcs gives the proxy up: removes its finalizer, so that Kubernetes can delete it."""

    NONE = 0
    REQUESTED = 1  # by an operator; decided once the proxy is being deleted
    DECIDED = 2


WAITING, PLACED, ENDED = ProxyPhase
PRESENT, GONE, REMOVED, RETURNED = Presence
NONE, REQUESTED, DECIDED = Release
"""The members by themselves: a lookup in their class costs several times as much."""


_OPEN: Final = ((), (GATE,))
"""The gates of a pod that can be placed: at most that of mcs."""


def encode_gates(closed_gates: tuple[str, ...], *, may_stay: bool) -> tuple[str, ...]:
    """Return the stored form of `Proxy.gates`.

    Recorded digests and snapshots represent `may_stay` as the gate of mcs, so it cannot become a
    field of its own. Read it through the properties of `Proxy`.
    """
    return (*closed_gates, GATE) if may_stay else closed_gates


@always_hashed("known_objects")
class Backoff(msgspec.Struct, gc=False):
    """A cluster that failed this proxy is not tried again before ``until_ms`` of log time, unless
    an object that the pod may refer to comes or changes there. ``known_objects``: the sequence of
    the last such change before the failure.
    """

    until_ms: int
    wait_ms: int
    reason: str
    known_objects: int = 0

    @classmethod
    def after(
        cls,
        before: Backoff | None,
        now_ms: int,
        reason: str,
        waits_ms: tuple[int, int],
        known_objects: int = 0,
    ) -> Backoff:
        """The one that follows ``before``: twice as long. ``waits_ms``: the first, the longest."""
        first_ms, max_ms = waits_ms
        wait_ms = min(before.wait_ms * 2 if before else first_ms, max_ms)
        return cls(now_ms + wait_ms, wait_ms, reason, known_objects)


@always_hashed(
    "needs missing group problem resync phase presence release deleting grace_s attempts",
    "backoff deferred deferred_group",
)
class Proxy(msgspec.Struct, gc=False):
    """A proxy as last observed, and what was decided about it."""

    uid: str
    source: str
    namespace: str
    name: str
    created: str
    digest: str  # of the user's pod
    requests: Resources
    constraints: Constraints
    priority: int
    gates: tuple[str, ...]  # with that of mcs, by which it can stay in its own cluster
    pinned_to: str
    needs: tuple[Dependency, ...] = ()  # what its target must have
    missing: tuple[Dependency, ...] = ()  # what its own cluster lacks
    group: Group | None = None  # the pods it is placed with, all or none
    problem: str = ""  # why no cluster can run it
    resync: int = 0  # the last one that listed it
    phase: ProxyPhase = WAITING
    presence: Presence = PRESENT
    release: Release = NONE
    deleting: bool = False
    grace_s: int | None = None  # of its deletion; None: the pod's own
    attempts: int = 0
    backoff: dict[str, Backoff] = {}
    deferred: Reasons | None = None  # reasons of the last deferral
    deferred_group: GroupVerdict | None = None  # of the last deferral

    @property
    def ended(self) -> bool:
        """Whether it will not run again."""
        return self.phase is ENDED

    @property
    def gone(self) -> bool:
        """Whether its object is no longer there, as far as anyone can know."""
        return self.presence is GONE or self.presence is REMOVED

    @property
    def orphaned(self) -> bool:
        """Whether its source was removed after it had been placed."""
        return self.presence >= REMOVED

    @property
    def released(self) -> bool:
        """Whether mcs gave it up."""
        return self.release is DECIDED

    @property
    def waits(self) -> bool:
        """Whether it can be placed now."""
        return (
            self.phase is WAITING
            and self.gates in _OPEN
            and self.presence is PRESENT
            and not self.deleting
            and self.release is not DECIDED
        )

    @property
    def gated(self) -> bool:
        """Whether only its scheduling gates keep it from being placed."""
        return (
            self.phase is WAITING
            and self.gates not in _OPEN
            and self.presence is PRESENT
            and not self.deleting
            and self.release is not DECIDED
        )

    @property
    def may_stay(self) -> bool:
        """Whether it can run in its own cluster as it is."""
        return GATE in self.gates

    @property
    def closed_gates(self) -> tuple[str, ...]:
        """The gates of others that keep it from being placed."""
        return tuple(gate for gate in self.gates if gate != GATE)

    @property
    def leaving(self) -> bool:
        """Whether a withdrawal or a release may be due."""
        return self.deleting or self.presence is not PRESENT or self.release is REQUESTED

    @property
    def counts(self) -> bool:
        """Whether it is a member of its group. One that ended stays a member until its deletion."""
        if self.deleting or self.gone:
            return False
        return self.presence is PRESENT or self.phase is ENDED

    @property
    def waiting_reasons(self) -> WaitingReasons | None:
        """Why it waits, as last decided."""
        if self.deferred is None:
            return None
        return WaitingReasons(self.deferred, self.deferred_group)

    @property
    def gang(self) -> Gang:
        """Which group it belongs to."""
        return (self.source, self.namespace, self.group.name if self.group else "")

    @property
    def order(self) -> Order:
        """Sort key among those that wait."""
        return (-self.priority, self.created, self.uid)
