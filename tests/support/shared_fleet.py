"""A fleet with fair sharing, in which several sources compete for the cluster `pool`."""

import time
from collections import Counter

from msgspec.structs import replace

from mcs.decisions.cycle import decide
from mcs.events.decisions import DEFAULT_POLICY, PodPlaced
from mcs.events.groups import Group
from mcs.events.observations import DelegateGone, End, Phase, ProxyGone
from tests.log_builder import World, delegate, namespace, node, proxy

NAMESPACES = ("x", "y", *(f"n{number}" for number in range(50)))


class SharedFleet(World):
    """The sources `a`, `b` and `c` have no nodes at first. Teams are written as "a/x"."""

    def __init__(self, *nodes, **policy):
        settings = {"fair_sharing": True, "lost_after_s": 10**7, "max_gap_s": 10**6} | policy
        super().__init__(replace(DEFAULT_POLICY, **settings))
        self.running, self._serial = [], 0
        for name in ("a", "b", "c", "pool"):
            self.join(name, *map(namespace, NAMESPACES), *(nodes if name == "pool" else ()))

    def submit(self, team, count=1, *, cores=1, is_gang=False, **fields):
        """Create equal pods that are younger than all earlier pods, and return their UIDs."""
        source, space = team.split("/")
        self.tick()
        created = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(self.now_ns // 10**9))
        uids = [f"u{self._serial + number:05}" for number in range(count)]
        self._serial += count
        if is_gang:
            fields["group"] = Group(name=uids[0], size=count)
        pods = (proxy(uid, cpu=1000 * cores, created=created, **fields) for uid in uids)
        self.proxies(source, *(replace(each, namespace=space) for each in pods))
        return uids

    def settle(self):
        """Run cycles until nothing is left to decide, start the placed pods, and return them."""
        placed = []
        for _ in range(50):
            if not (events := decide(self.state).events):
                self.mark()
                self.running += placed
                return placed
            self._append(events)
            for each in (each for each in events if isinstance(each, PodPlaced)):
                fields = {"node": each.node, "phase": Phase.RUNNING, "requests": each.requests}
                self._report(each, delegate(each.placement, **fields))
                placed.append(each)
        raise AssertionError(f"the scheduler keeps deciding: {events}")

    def finish(self, *placed, end=End.SUCCEEDED):
        for each in placed:
            self.running.remove(each)
            gone = DelegateGone(placement=each.placement, namespace="", name="d", end=end)
            self._report(each, gone)
            self.proxies(
                each.source, ProxyGone(uid=each.uid, namespace=each.namespace, name=each.name)
            )

    def _report(self, placed, event):
        self.delegates(placed.target, placed.source, replace(event, namespace=placed.namespace))


def build_unequal_fleet(late="b/y", **policy):
    """Return a fleet whose 8 cores all run pods of a/x. Both a/x and `late` have waiting pods."""
    fleet = SharedFleet(*build_nodes(2, 4), **policy)
    fleet.submit("a/x", 20)
    fleet.settle()
    fleet.submit(late, 2)
    fleet.settle()
    return fleet


def build_nodes(count, cores):
    return [node(f"n{number}", cpu=1000 * cores) for number in range(count)]


def count_by_source(placed):
    return Counter(each.source for each in placed)


def count_by_team(placed):
    return Counter(f"{each.source}/{each.namespace}" for each in placed)
