"""A log with one gang, and shortcuts for the reports that agents write about its members."""

from mcs.events.decisions import PodDeferred, PodPlaced, Policy
from mcs.events.groups import Group
from mcs.events.observations import Phase, ProxyGone
from mcs.projections.serialization import deserialize_state, serialize_state
from tests.log_builder import World, delegate, node, proxy


class GangWorld(World):
    """A federation whose source is c1. Each member needs 200 millicores.

    Attributes:
        reasons: The reasons of each pod's last deferral, by UID.
    """

    def __init__(self, *slots, **policy):
        """Join one cluster with one node for each number of members that fit."""
        super().__init__(Policy(**{"lost_after_s": 100_000, **policy}))
        self.reasons = {}
        for number, count in enumerate(slots, 1):
            self.join(f"c{number}", node(cpu=200 * count))

    def create(self, uids, owner="", *, size=4, spread=False, group=None, **fields):
        """Report new members. `uids` holds their UIDs, separated by spaces."""
        declared = Group(name="train", size=size, owner=owner, spread=spread, **(group or {}))
        self.proxies("c1", *(proxy(uid, group=declared, **fields) for uid in uids.split()))

    def settle(self):
        """Run cycles until nothing is left to decide, and return their decisions."""
        decisions = []
        while events := self.cycle():
            decisions += events
        for event in decisions:
            if isinstance(event, PodDeferred):
                self.reasons[event.uid] = event.group or event.reasons
        return decisions

    def place(self):
        """Return the target of each pod that the next cycles place."""
        return {each.uid: each.target for each in self.settle() if isinstance(each, PodPlaced)}

    def report(self, uids, phase=Phase.RUNNING, **fields):
        """Report the state of the newest delegates of these members."""
        for uid in uids.split():
            latest = self.state.ledger.get_latest_placement(uid)
            seen = delegate(latest.id, phase=phase, **{"node": latest.node, **fields})
            self.delegates(latest.target, "c1", seen)

    def remove(self, uids):
        """Report that the pods of these members no longer exist."""
        for uid in uids.split():
            self.proxies("c1", ProxyGone(uid=uid, namespace="default", name=f"pod-{uid}"))

    def wait(self, seconds):
        self.tick(seconds=5, times=seconds // 5)
        self.tick(times=seconds % 5)

    def restore_snapshot(self):
        """Continue with a state that was restored from a snapshot."""
        restored = deserialize_state(serialize_state(self.state))
        assert restored.digest() == self.state.digest()
        self.state = restored


def all_in(cluster, uids):
    return dict.fromkeys(uids.split(), cluster)
