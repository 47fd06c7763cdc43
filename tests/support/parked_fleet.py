"""A small fleet that compares each cycle with the cycle of a restored scheduler."""

from msgspec.structs import replace

from mcs.decisions.cycle import decide
from mcs.events.constraints import Constraints
from mcs.events.decisions import NodesReserved, PodPlaced, ReservedNode
from mcs.events.groups import Group
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import (
    DelegateGone,
    End,
    ObjectObserved,
    PodGone,
    ProxyGone,
)
from mcs.projections.serialization import deserialize_state, serialize_state
from tests.log_builder import World, namespace, node, pod, proxy
from tests.support.priorities import POLICY

PAIR = Group(name="pair", size=2)
LIMIT = ObjectObserved(kind="TenancyPolicy", name="ALL", value='{"limits":{"cpu":1000}}')
START_S, START = 1_700_000_000, "2023-11-14T22:13:20Z"
FULL = node("n1"), pod("plain", "n1", 1000, 5000)


class Fleet(World):
    """The source `s` and the target `t`. Pods of equal priority are ordered by their UIDs."""

    def __init__(self, *capacity, **policy):
        super().__init__(replace(POLICY, **policy))
        self.join("s", roles=("source",))
        self.join("t", *capacity)
        self.heartbeat("t", reservable_percent=100)

    def place(self):
        """Run a cycle, compare it with a restored scheduler's, and return the placed UIDs."""
        expected = decide(deserialize_state(serialize_state(self.state))).events
        assert self.cycle() == expected
        return [each.uid for each in expected if isinstance(each, PodPlaced)]

    def park(self, *proxies, source="s"):
        """Submit pods, and run cycles until their own deferrals no longer wake them."""
        self.proxies(source, *proxies)
        assert [self.place() for _ in range(3)] == [[], [], []]

    def start(self, observed):
        """Submit a pod that fits."""
        self.proxies("s", observed)
        assert self.place() == [observed.uid]

    def delete(self, uid):
        self.proxies("s", ProxyGone(uid=uid, namespace="default", name=f"pod-{uid}"))

    def finish(self, uid):
        gone = DelegateGone(placement=f"{uid}.1", namespace="default", name="d", end=End.SUCCEEDED)
        self.delegates("t", "s", gone)

    def free(self, uid="plain"):
        self.capacity("t", PodGone(uid=uid))

    def reserve(self, uid, cpu=1000, **fields):
        """Submit a pod, and record that it has reserved the node `n1`."""
        self.proxies("s", proxy(uid, cpu=cpu))
        nodes = (ReservedNode(cluster="t", name="n1", requests={"cpu": cpu, "pods": 1}),)
        names = {"uid": uid, "source": "s", "namespace": "default", "name": f"pod-{uid}"}
        fields = {"shortfall": 0, "review_at_s": START_S + 500} | fields
        self._append([NodesReserved(nodes=nodes, **names, **fields)])


def create_half_full_fleet(*capacity):
    fleet = Fleet(node("n1"), reserve_after_s=30)
    fleet.start(proxy("running", cpu=500))
    fleet.capacity("t", namespace(), *capacity)
    return fleet


def pool(cpu):
    return NodePoolObserved(name="pool", nodes=0, limit=1, allocatable={"cpu": cpu, "pods": 10})


def on_disk(kind):
    return Constraints(selector={"disk": kind})
