"""The parts of decisions that summarize earlier events for agents that start later."""

from __future__ import annotations

from mcs.events.event import Count, EventPart


class KnownCluster(EventPart, frozen=True, kw_only=True):
    """A cluster's identity from its last join, and whether the cluster is lost or removed."""

    name: str
    uid: str
    key: str = ""
    epoch: Count = 0
    roles: tuple[str, ...] = ()
    kubernetes: str = ""
    lost: bool = False
    removed: bool = False


class FederationSummary(EventPart, frozen=True, kw_only=True):
    """The facts that agents need from all earlier joins and federation-wide decisions.

    The summary describes the state before the cycle that contains it.

    Attributes:
        clusters: All known clusters.
        schema: The schema version that agents may write.
        grow_after_s: The policy's setting of that name.
        fair_sharing: The policy's setting of that name.
        compaction: The sequence at which the newest compaction began that has restated every
            placement and deferral, or 0. Agents need no earlier events about pods.
    """

    clusters: tuple[KnownCluster, ...] = ()
    schema: Count
    grow_after_s: Count = 0
    fair_sharing: bool = False
    compaction: Count = 0
