"""A federation of GPU nodes whose pods start as soon as they are placed."""

import msgspec

from mcs.decisions.cycle import compute_cycle_decisions
from mcs.events.decisions import DEFAULT_POLICY, NodesReleased, PodPlaced
from mcs.events.groups import Group
from mcs.events.observations import DelegateGone, End, Phase, ProxyGone
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.runtime.timestamps import format_metav1_time
from tests.log_builder import World, delegate, node, proxy

GPU = "nvidia.com/gpu"
RESERVE_AFTER_S = DEFAULT_POLICY.reserve_after_s
PATIENCE_S = 2 * RESERVE_AFTER_S


def gpu_node(name, gpus=8, **fields):
    return node(name, cpu=96_000, more={GPU: gpus}, **fields)


class GpuWorld(World):
    """Clusters c1, c2 and so on, with nodes n1, n2 and so on of 8 GPUs each.

    Every cycle is compared with the cycle of a scheduler that has just restored a snapshot.

    Attributes:
        placed: The last placement of each pod, by UID.
        released: The reason of each release so far.
    """

    def __init__(self, *node_counts, **policy):
        settings = {"lost_after_s": 10**9, "compact_every_s": 0, **policy}
        super().__init__(msgspec.structs.replace(DEFAULT_POLICY, **settings))
        self.placed, self.released = {}, []
        for number, count in enumerate(node_counts, 1):
            self.join(f"c{number}", *(gpu_node(f"n{each + 1}") for each in range(count)))

    @property
    def now_s(self):
        return self.now_ns // 10**9

    def create(self, uids, gpus=1, *, cpu=1000, source="c1", gang=False, spread=False, **fields):
        """Report new pods, one second after the previous ones. `uids` is separated by spaces."""
        self.tick()
        names = uids.split()
        if gang:
            fields["group"] = Group(name=names[0], size=len(names), spread=spread)
        requests = {"cpu": cpu, GPU: gpus} if gpus else {"cpu": cpu}
        created = format_metav1_time(self.now_s)
        pods = (proxy(uid, requests=requests, created=created, **fields) for uid in names)
        self.proxies(source, *pods)

    def start(self, uid, gpus, where, **fields):
        """Run a pod on a certain node, given as `c1/n2`."""
        cluster, name = where.split("/")
        self.create(uid, gpus, pinned_to=cluster, **fields)
        self.settle(bind=False)
        self.bind(uid, name)

    def settle(self, *, bind=True):
        """Run cycles until nothing is left to decide, and return their decisions."""
        decisions = []
        for _ in range(20):
            expected = compute_cycle_decisions(deserialize_state(serialize_state(self.state)))
            events = self.cycle()
            assert events == expected, "the caches changed the decisions"
            if not events:
                return decisions
            decisions += events
            self.released += [each.reason for each in events if isinstance(each, NodesReleased)]
            for event in (each for each in events if isinstance(each, PodPlaced)):
                self.placed[event.uid] = event
                if bind:
                    self.bind(event.uid)
        raise AssertionError(f"the decisions never end: {events}")

    def bind(self, uid, name=""):
        event = self.placed[uid]
        status = msgspec.Raw(b'{"startTime":"%s"}' % format_metav1_time(self.now_s).encode())
        seen = delegate(
            event.placement,
            phase=Phase.RUNNING,
            node=name or event.node,
            requests=event.requests,
            status=status,
        )
        self.delegates(event.target, event.source, seen)

    def finish(self, uids):
        """End pods, and return the decisions that follow."""
        for uid in uids.split():
            source = self.state.backlog.proxies[uid].source
            if (live := self.state.ledger.get_live_placement(uid)) is not None:
                gone = DelegateGone(
                    placement=live.id, namespace="default", name="d", end=End.SUCCEEDED
                )
                self.delegates(live.target, source, gone)
            self.proxies(source, ProxyGone(uid=uid, namespace="default", name=f"pod-{uid}"))
        return self.settle()

    def wait(self, seconds):
        """Let time pass, with a minute extra for the rounding of the clock."""
        self.settle()
        self.tick(seconds + 60)
        return self.settle()

    def locate(self, uid):
        """Return a pod's booked node as `c1/n2`, or None if the pod was not placed."""
        event = self.placed.get(uid)
        return event and f"{event.target}/{event.node}"

    @property
    def reserved(self):
        """The reserved nodes of each holder, as `c1/n2`."""
        return {
            uid: [f"{each.cluster}/{each.name}" for each in event.nodes]
            for uid, event in self.state.node_reservations.items()
        }

    def get_verdict(self, uid, cluster="c1"):
        backlog = self.state.backlog
        return backlog.get_recorded_verdicts(backlog.proxies[uid])[cluster]
