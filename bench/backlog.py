"""Measure the cost of long queues of pending pods, and how much they delay other users' pods.

    python -m bench.backlog [--short] [--waiting 100000] [--clusters 100] [--nodes 50]

The federation is full. Local pods use the CPU of all nodes, and each queued pod requests more than
is left. The benchmark first measures an idle cycle. Then one cluster frees capacity for a few pods,
which must go to the oldest pods in the queue, in order.

Fairness is measured as the delay of another user's pod, called the "stranger" in the results. This
pod fits in one cluster, and arrives right behind many pods that are expensive to schedule. Its
delay is reported in cycles and in milliseconds of CPU time. Like the scheduler, the benchmark
alternates between folding a batch of observations and running a cycle. The floor (baseline) is the
delay of the same pod with an empty queue.
"""

from __future__ import annotations

import gc
import time
from collections import deque
from collections.abc import Callable
from typing import Final, NamedTuple

from bench.cycles import InMemoryScheduler, TimedCycle
from bench.observation_writer import (
    ObservationWriter,
    build_proxy_observed,
    make_cluster_names,
    make_uid,
    split_into_chunks,
)
from bench.report import Report, parse_arguments
from bench.shapes import PodShape, build_node_observed, generate_shapes, make_node_name
from mcs.events import subjects
from mcs.events.constraints import Constraints, NodeSelectorTerm, Requirement
from mcs.events.observations import NodeObserved, PodGone, PodObserved, ProxyObserved
from mcs.ports import StoredMessage
from mcs.settings import SchedulerSettings

# The number of reports that an agent queues while its previous append is in flight.
_EVENTS_PER_BURST: Final = 100
_FILLER_REQUESTS: Final = {"cpu": 63_000, "memory": 1 << 30}
# A node has 64 cores, so exactly one such pod fits on an empty node.
_QUEUED_SHAPE: Final = PodShape({"cpu": 33_000, "memory": 1 << 28})
_OTHER_USER_SHAPE: Final = PodShape({"cpu": 500, "strangers.example/device": 1})
_BATCH_MESSAGES: Final = SchedulerSettings().slice_messages
_MAX_STEPS: Final = 10_000
# This is higher than all other serial numbers, which gives the pod the highest UID.
_OTHER_USER_SERIAL: Final = 0xF0000000


class FreedCapacity(NamedTuple):
    """The result of freeing capacity in a full federation.

    Attributes:
        first: The UIDs of the oldest pending pods, which should get the capacity.
        cycles: The scheduling cycles that followed.
    """

    first: list[str]
    cycles: list[TimedCycle]


class PlacementDelay(NamedTuple):
    """The time that another user's pod waited for its placement.

    Attributes:
        cycles: The number of scheduling cycles.
        seconds: The total CPU time.
        longest_s: The CPU time of the slowest step.
    """

    cycles: int
    seconds: float
    longest_s: float


class FullFederation:
    """A simulated federation without free capacity, in which pods queue up.

    New observations are buffered in an inbox until they are folded. Only the last cluster has the
    device that the other user's pod requests.
    """

    def __init__(self, clusters: int, nodes: int) -> None:
        self.core = InMemoryScheduler()
        self._inbox: deque[StoredMessage] = deque()
        self.feed = ObservationWriter(self._inbox.append)
        self.names = make_cluster_names(clusters)
        self.nodes = nodes
        self._submitted = self._freed = self._flaps = 0
        for index, name in enumerate(self.names):
            self.feed.join(name)
            self._resync(index, ready=True)
        self.settle()

    def settle(self) -> list[TimedCycle]:
        """Fold all buffered observations, and run cycles until one makes no decisions."""
        self._fold(len(self._inbox))
        return self.core.settle()

    def step(self) -> TimedCycle:
        """Fold one batch of observations and run one cycle, as the scheduler's main loop does."""
        self._fold(_BATCH_MESSAGES)
        return self.core.cycle()

    def submit(
        self, pods: int, pod_shapes: list[PodShape], *, settled: bool = False, **overrides: str
    ) -> None:
        """Submit pods in the first cluster.

        Args:
            pods: The number of pods.
            pod_shapes: The shapes to use, round-robin.
            settled: Whether to also run cycles until one makes no decisions.
            **overrides: Fields to replace in each `ProxyObserved` event.
        """
        events = []
        for number in range(pods):
            event = build_proxy_observed(self._submitted, pod_shapes[number % len(pod_shapes)])
            self._submitted += 1
            events.append(_replace_fields(event, overrides) if overrides else event)
        for batch in split_into_chunks(events, _EVENTS_PER_BURST):
            self.feed.publish(self.names[0], subjects.PROXY, batch)
        if settled:
            self.settle()

    def free_capacity(self, pods: int) -> FreedCapacity:
        """Free capacity for this many pods by deleting local pods in the second cluster."""
        first = self._freed
        gone = [PodGone(uid=make_uid(self.nodes + first + number)) for number in range(pods)]
        self._freed += pods
        self.feed.observe(self.names[1], subjects.CAPACITY, *gone)
        return FreedCapacity([make_uid(first + number) for number in range(pods)], self.settle())

    def measure_other_user_delay(self, before_step: Callable[[], None]) -> PlacementDelay:
        """Submit another user's pod behind the buffered observations, and measure its delay.

        Args:
            before_step: A function to call before each step, which can generate more load.
        """
        event = build_proxy_observed(_OTHER_USER_SERIAL, _OTHER_USER_SHAPE, namespace="stranger")
        self.feed.observe(self.names[-1], subjects.PROXY, event)
        longest_s, began = 0.0, time.process_time()
        for number in range(1, _MAX_STEPS):
            before_step()
            stepped = time.process_time()
            cycle = self.step()
            longest_s = max(longest_s, time.process_time() - stepped)
            if any(placed.uid == event.uid for placed in cycle.placed):
                return PlacementDelay(number, time.process_time() - began, longest_s)
        raise AssertionError(f"the other user's pod was not placed in {_MAX_STEPS} steps")

    def flap_cluster(self) -> None:
        """Toggle the readiness of all nodes in the third cluster."""
        self._flaps += 1
        self._resync(2, ready=self._flaps % 2 == 0)

    def _fold(self, limit: int) -> None:
        for _ in range(min(limit, len(self._inbox))):
            self.core.take(self._inbox.popleft())

    def _resync(self, index: int, *, ready: bool) -> None:
        """Write a full resync of a cluster, with a local pod that fills each node."""
        last = index == len(self.names) - 1
        nodes = (_build_node(number, last=last, ready=ready) for number in range(self.nodes))
        fill = (
            _build_filler_pod(index * self.nodes + number, number) for number in range(self.nodes)
        )
        self.feed.resync(self.names[index], subjects.CAPACITY, (*nodes, *fill))


def _build_node(number: int, *, last: bool = False, ready: bool = True) -> NodeObserved:
    base = build_node_observed(number, ready=ready)
    extra = {"strangers.example/device": 4} if last else {}
    return NodeObserved(
        name=base.name,
        allocatable=base.allocatable | extra,
        labels=base.labels,
        ready=ready,
    )


def _build_filler_pod(serial: int, number: int) -> PodObserved:
    name = f"filler-{serial}"
    return PodObserved(
        uid=make_uid(serial),
        namespace="own",
        name=name,
        node=make_node_name(number),
        requests=_FILLER_REQUESTS,
    )


def _replace_fields(event: ProxyObserved, fields: dict[str, str]) -> ProxyObserved:
    kept = {name: getattr(event, name) for name in event.__struct_fields__}
    return ProxyObserved(**{**kept, **fields})


def report_idle_cycles(report: Report, queue: FullFederation, count: int) -> None:
    """Report the cost of a cycle without new observations, and of one with only heartbeats."""
    for what, act in (("nothing changes", _do_nothing), ("heartbeats", queue.feed.heartbeats)):
        cycles = []
        gc.collect()
        for _ in range(5):
            act()
            cycles.append(queue.step())
        assert not any(cycle.events for cycle in cycles), "an idle cycle made decisions"
        took = min(cycle.schedule_s for cycle in cycles)
        report.add(f"queue of {count}, {what}: a cycle", 1000 * took, "ms")


def report_freed_capacity(report: Report, queue: FullFederation, count: int, pods: int) -> None:
    """Free capacity, check that the oldest pods get it in order, and report the cost."""
    result = queue.free_capacity(pods)
    placed_uids = [placed.uid for cycle in result.cycles for placed in cycle.placed]
    assert placed_uids == result.first, "the oldest pods must be placed first, in queue order"
    name = f"queue of {count}, room for {pods}"
    took = sum(cycle.schedule_s for cycle in result.cycles)
    report.add(f"{name}: deciding", 1000 * took, "ms")
    report.add(f"{name}: deciding, each", 1e6 * took / pods, "us")
    deferred = sum(cycle.deferred for cycle in result.cycles)
    report.add(f"{name}: others told another reason", deferred, "pods")


def report_fairness(report: Report, make_queue: Callable[[], FullFederation], pods: int) -> None:
    """Report how long another user's pod is delayed by each kind of expensive load."""
    small, tenth = PodShape({"cpu": 10, "memory": 1 << 20}), pods // 10
    alone = make_queue().measure_other_user_delay(_do_nothing)
    loads: dict[str, Callable[[FullFederation], None]] = {
        "a cluster flaps": lambda _: None,
        f"a cluster flaps, {pods} wait": lambda q: q.submit(pods, [_QUEUED_SHAPE], settled=True),
        f"{pods} pods of one namespace that fit nowhere": lambda q: q.submit(pods, [_QUEUED_SHAPE]),
        f"{pods} pods of one namespace that fit": lambda q: q.submit(pods, [small]),
        f"{tenth} distinct shapes": lambda q: q.submit(tenth, generate_shapes(tenth)),
        f"{tenth} pods with 1,000 terms": lambda q: q.submit(tenth, [_build_expensive_shape()]),
        f"{tenth} invalid pods": lambda q: q.submit(tenth, [small], problem="unreadable manifest"),
    }
    for name, apply_load in loads.items():
        queue = make_queue()
        apply_load(queue)
        delay = queue.measure_other_user_delay(
            queue.flap_cluster if "flaps" in name else _do_nothing
        )
        report.add(f"stranger, {name}: steps", delay.cycles, "cycles", alone.cycles)
        report.add(f"stranger, {name}: delay", 1000 * delay.seconds, "ms", 1000 * alone.seconds)
        longest_ms, floor_ms = 1000 * delay.longest_s, 1000 * alone.longest_s
        report.add(f"stranger, {name}: longest step", longest_ms, "ms", floor_ms)


def _build_expensive_shape() -> PodShape:
    """Return a shape that no node satisfies, with twice as much affinity as an agent accepts."""
    terms = tuple(
        NodeSelectorTerm(
            labels=(Requirement(key=f"key-{number}", operator="In", values=("a", "b", "c")),)
        )
        for number in range(1000)
    )
    return PodShape({"cpu": 10}, Constraints(affinity=terms))


def _do_nothing() -> None:
    pass


def main() -> None:
    """Measure queues of several lengths, and then the delay of another user's pod."""
    options = parse_arguments(__doc__, waiting=100_000, clusters=100, nodes=50)
    size, longest = (options.clusters, options.nodes), options.waiting
    assert options.nodes >= 41, "--nodes must be at least 41, to free 1 + 10 + 30 nodes"
    if options.short:
        size, longest = (10, 50), 5000
    report = Report("backlog")
    for count in (longest // 100, longest // 10, longest):
        queue = FullFederation(*size)
        queue.submit(count, [_QUEUED_SHAPE])
        cycles = queue.settle()
        deferred, took = sum(c.deferred for c in cycles), sum(c.total_s for c in cycles)
        assert deferred == count, "each pod must be deferred exactly once"
        report.add(f"queue of {count}: telling each why", 1e6 * took / deferred, "us")
        report_idle_cycles(report, queue, count)
        for pods in (1, 10, 30):
            report_freed_capacity(report, queue, count, pods)
    report_fairness(report, lambda: FullFederation(*size), longest)
    report.show()


if __name__ == "__main__":
    main()
