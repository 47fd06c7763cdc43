"""An index of the proxies that are replicas of each other according to their topology rules."""

from __future__ import annotations

from mcs.projections.changes import ChangeCounters
from mcs.projections.proxy import Proxy

ReplicaSetKey = tuple[str, str, str]
"""A source, a namespace and the digest of a label selector (`TopologyRule.selector`)."""


class ReplicaIndex:
    """The UIDs of the proxies that have a topology rule with the same label selector.

    The index is derived from the proxies, so it is neither hashed nor stored in snapshots.

    Attributes:
        uids: The UIDs of the replicas, for each selector.
        keys: The selectors of each proxy that has any, by UID.
        changes: The number of changes to the replicas, by selector.
    """

    def __init__(self) -> None:
        self.uids: dict[ReplicaSetKey, set[str]] = {}
        self.keys: dict[str, set[ReplicaSetKey]] = {}
        self.changes = ChangeCounters()

    def update(self, uid: str, proxy: Proxy | None) -> None:
        """Update the index after a proxy was added, changed or removed."""
        for key in self.keys.pop(uid, ()):
            self.changes.increment(key[2])
            self.uids[key].remove(uid)
            if not self.uids[key]:
                del self.uids[key]
        if proxy is not None and (keys := list_replica_set_keys(proxy)):
            self.keys[uid] = keys
            for key in keys:
                self.changes.increment(key[2])
                self.uids.setdefault(key, set()).add(uid)


def list_replica_set_keys(proxy: Proxy) -> set[ReplicaSetKey]:
    """Return the keys under which a proxy counts as a replica."""
    rules = proxy.constraints.topology
    return {(proxy.source, proxy.namespace, rule.selector) for rule in rules if rule.selector}
