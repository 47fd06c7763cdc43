"""Measure placements per second, both of `schedule` alone and of complete cycles.

    python -m bench.decide [--short] [--pods 20000] [--patience 300] [--only WORD]

Each case builds a new federation. It first places one pod of each shape, which is timed separately,
because a new shape must be compared with every node. Then the timed pods arrive, and are placed in
cycles of the largest size that the policy allows. All times are CPU time, because nothing waits for
I/O and other processes may be running.

The floor (baseline) is the minimum work of any decision, done in numpy: find the highest score
among all clusters, and update one row of a table.

Each curve varies one parameter: the number of nodes, clusters, distinct shapes or sources, the kind
of constraints, or the share of nodes that change between cycles. A curve ends early if one of its
points takes longer than `--patience` seconds.

The "rules" cases measure cluster selection by required labels, preferred labels and prices.
Federations with and without such rules take turns placing pods. The "packing" cases compare
the default policy with `most-replicas` in the same way.
"""

from __future__ import annotations

import gc
import time
from collections.abc import Sequence
from itertools import cycle as round_robin
from typing import Final

import msgspec
import numpy as np

from bench.cycles import InMemoryScheduler, TimedCycle
from bench.observation_writer import ObservationWriter, build_proxy_observed, make_cluster_names
from bench.report import Report, median, parse_arguments, print_progress
from bench.sampling_profiler import SamplingProfiler
from bench.shapes import GPU, PodShape, build_node_observed, generate_shapes, make_cluster_labels
from mcs.events import subjects
from mcs.events.decisions import DEFAULT_POLICY

# This many pods arrive between two cycles.
_BURST: Final = 2000
# This assumed cycle rate converts node changes per second into node changes per cycle.
_CYCLES_PER_SECOND: Final = 10
STAGES: Final = {
    "projections.state.State.digest": "digest",
    "kubernetes.": "manifests",
    "decisions.placement.pod_decisions.build_pod_placed": "manifests",
    "decisions.cycle_frames": "framing",
    "decisions.cycle_budget": "framing",
    "decisions.": "choosing",
}
"""The cycle stage of a profile sample, by the name prefix of a function on its stack.

Each prefix names code that runs only in that stage.
"""


class PlacementCase(msgspec.Struct, frozen=True, kw_only=True):
    """The parameters of one case of the placement benchmark.

    Attributes:
        name: The name of the case in the results.
        clusters: The number of clusters.
        nodes: The total number of nodes in the federation.
        shapes: The number of distinct pod shapes.
        kind: The kind of constraints, from `bench.shapes.KINDS`.
        policy: The scoring policy.
        sources: The number of clusters that submit pods.
        churn: The share of nodes that change per second.
        has_gpus: Whether each node has 8 GPUs, and each pod requests 1, 2 or 4 of them.
        profiled: Whether to run the sampling profiler.
    """

    name: str
    clusters: int = 100
    nodes: int = 500_000
    shapes: int = 32
    kind: str = "plain"
    policy: str = DEFAULT_POLICY.score
    sources: int = 1
    churn: float = 0.0
    has_gpus: bool = False
    profiled: bool = False


class PlacementMeasurement(msgspec.Struct, frozen=True, kw_only=True):
    """The measurements of one case of the placement benchmark.

    Attributes:
        first_s: The time to place the first pod of every shape.
        changes_s: The time to write and fold the node changes.
        changes: The number of node changes.
        cycles: The cycles that placed the timed pods.
        samples: The profile, which is empty unless the case is profiled.
    """

    first_s: float
    changes_s: float
    changes: int
    cycles: list[TimedCycle]
    samples: SamplingProfiler

    @property
    def placed(self) -> int:
        """The number of placements in all timed cycles."""
        return sum(len(cycle.placed) for cycle in self.cycles)


class GeneratedFederation:
    """An in-memory scheduler with generated clusters and nodes, to which pods can be submitted."""

    def __init__(self, case: PlacementCase) -> None:
        self.core = InMemoryScheduler(msgspec.structs.replace(DEFAULT_POLICY, score=case.policy))
        self.feed = ObservationWriter(self.core.take)
        self.names = make_cluster_names(case.clusters)
        self.nodes_per_cluster = max(1, case.nodes // case.clusters)
        self._shapes = generate_shapes(case.shapes, case.kind)
        if case.has_gpus:
            self._shapes = [
                shape._replace(requests=shape.requests | {GPU: 1 << number % 3})
                for number, shape in enumerate(self._shapes)
            ]
        self._shape_cycle = round_robin(self._shapes)
        self._sources = round_robin(self.names[: case.sources])
        self._serial = 0
        self._node_cycle = round_robin(range(self.nodes_per_cluster))
        self._generation = 0
        for index, name in enumerate(self.names):
            self.feed.join(name)
            labels = make_cluster_labels(index, name) if case.kind == "rules" else {}
            nodes = (
                build_node_observed(number, labels=labels, gpus=8 * case.has_gpus)
                for number in range(self.nodes_per_cluster)
            )
            self.feed.resync(name, subjects.CAPACITY, nodes)
        self.core.settle()

    def submit_one_per_shape(self) -> None:
        """Submit one pod of each shape."""
        for shape in self._shapes:
            self._submit_shapes([shape])

    def submit(self, count: int) -> None:
        """Submit this many pods, cycling through all shapes."""
        for _ in range(0, count, 50):
            self._submit_shapes([next(self._shape_cycle) for _ in range(min(50, count))])

    def change_nodes(self, count: int) -> None:
        """Update this many nodes, cycling through all clusters."""
        names = round_robin(self.names)
        self._generation += 1
        for _ in range(0, count, 4):
            changed = [
                build_node_observed(next(self._node_cycle), generation=self._generation)
                for _ in range(min(4, count))
            ]
            self.feed.observe(next(names), subjects.CAPACITY, *changed)

    def _submit_shapes(self, pod_shapes: list[PodShape]) -> None:
        events = [
            build_proxy_observed(self._serial + number, shape)
            for number, shape in enumerate(pod_shapes)
        ]
        self._serial += len(pod_shapes)
        self.feed.observe(next(self._sources), subjects.PROXY, *events)


def measure(case: PlacementCase, pods: int) -> PlacementMeasurement:
    """Build the federation of a case, and measure placing this many pods in it."""
    federation, samples = GeneratedFederation(case), SamplingProfiler()
    federation.submit_one_per_shape()
    first = federation.core.settle()
    changes = round(case.nodes * case.churn / _CYCLES_PER_SECOND)
    cycles: list[TimedCycle] = []
    changes_s = 0.0
    gc.collect()
    for _ in range(0, pods, _BURST):
        federation.submit(min(_BURST, pods))
        began = time.process_time()
        federation.change_nodes(changes)
        changes_s += time.process_time() - began
        if case.profiled:
            with samples:
                cycles += federation.core.settle()
        else:
            cycles += federation.core.settle()
    return PlacementMeasurement(
        first_s=sum(cycle.schedule_s for cycle in first),
        changes_s=changes_s,
        changes=changes * (pods // _BURST),
        cycles=cycles,
        samples=samples,
    )


def measure_in_turns(cases: Sequence[PlacementCase], pods: int) -> list[list[float]]:
    """Let the federations of several cases take turns placing the same bursts of pods.

    Returns:
        For each burst, the seconds that each case spent in `schedule`.
    """
    federations = [GeneratedFederation(case) for case in cases]
    for federation in federations:
        federation.submit_one_per_shape()
        federation.core.settle()
    gc.collect()
    taken: list[list[float]] = []
    for _ in range(0, pods, _BURST):
        taken.append([])
        for federation in federations:
            federation.submit(min(_BURST, pods))
            cycles = federation.core.settle()
            assert sum(len(cycle.placed) for cycle in cycles) == min(_BURST, pods)
            taken[-1].append(sum(cycle.schedule_s for cycle in cycles))
    return taken


def report_rules(report: Report, pods: int, nodes: int) -> None:
    """Report the cost of a placement with cluster rules and prices, compared with one without."""
    cases = (
        PlacementCase(name="none", nodes=nodes),
        PlacementCase(name="rules", nodes=nodes, kind="rules"),
        PlacementCase(name="rules and prices", nodes=nodes, kind="rules", policy="cheapest"),
    )
    taken = [*zip(*measure_in_turns(cases, pods), strict=True)]
    for case, bursts in zip(cases[1:], taken[1:], strict=True):
        placement_us = [1e6 * median(times) / min(_BURST, pods) for times in (bursts, taken[0])]
        report.add(f"{case.name}: a placement", placement_us[0], "us", placement_us[1])
        ratio = median([one / other for one, other in zip(bursts, taken[0], strict=True)])
        report.add(f"{case.name}: a placement, times one without", ratio, "x")


def report_packing(report: Report, pods: int, nodes: int) -> None:
    """Report the cost of a placement under the default policy, compared with `most-replicas`."""
    for has_gpus, name in ((False, "default policy"), (True, "default policy with GPUs")):
        case = PlacementCase(name=name, nodes=nodes, has_gpus=has_gpus)
        cases = (case, msgspec.structs.replace(case, policy="most-replicas"))
        taken = zip(*measure_in_turns(cases, pods), strict=True)
        default_us, spread_us = (1e6 * median(times) / min(_BURST, pods) for times in taken)
        report.add(f"{name}: a placement", default_us, "us", spread_us)


def measure_baseline(clusters: int, rounds: int = 20_000) -> float:
    """Return the placements per second of the numpy baseline, as the best of three runs."""
    scores = np.arange(clusters, dtype=np.int64) + 1_000_000
    free = np.full((clusters, 3), 1 << 40, dtype=np.int64)
    requests = np.array([250, 1 << 29, 1], dtype=np.int64)
    taken: list[float] = []
    for _ in range(3):
        began = time.process_time()
        for _ in range(rounds):
            target = int(scores.argmax())
            free[target] -= requests
            scores[target] -= 1
        taken.append(time.process_time() - began)
    return rounds / min(taken)


def report_case(report: Report, case: PlacementCase, measured: PlacementMeasurement) -> None:
    """Report the results of a case, including the cost of each stage if it was profiled."""
    placed, cycles = measured.placed, measured.cycles
    scheduling = sum(cycle.schedule_s for cycle in cycles)
    total = sum(cycle.total_s for cycle in cycles)
    baseline = measure_baseline(case.clusters)
    report.add(case.name, placed / scheduling, "placements/s", baseline)
    report.add(f"{case.name}: framed and folded too", placed / total, "placements/s", baseline)
    report.add(f"{case.name}: first of each shape", measured.first_s, "s")
    if measured.changes:
        report.add(
            f"{case.name}: folding a node's change",
            1e6 * measured.changes_s / measured.changes,
            "us",
        )
    if not case.profiled:
        return
    report.add(f"{case.name}: placements in a cycle", placed / len(cycles), "pods")
    longest = max(cycle.total_s for cycle in cycles)
    report.add(f"{case.name}: longest cycle", 1000 * longest, "ms")
    report_stage_costs(report, case.name, measured, total / max(1, placed))
    measured.samples.report(report, case.name)


def report_stage_costs(
    report: Report, name: str, measured: PlacementMeasurement, per_placement_s: float
) -> None:
    """Report the microseconds that a placement spends in each stage, estimated from the profile."""
    for stage, share in measured.samples.compute_stage_shares(STAGES, "folding").items():
        report.add(f"{name}: {stage}", 1e6 * share * per_placement_s, "us")


def list_curves(*, short: bool) -> list[list[PlacementCase]]:
    """Return the cases of each curve, ordered from the cheapest to the most expensive."""
    nodes = (1000, 3000, 10_000) if short else (1000, 5000, 20_000, 100_000, 500_000)
    clusters = (2, 10, 100) if short else (2, 10, 100, 300, 1000)
    some, few = (2000, 1000) if short else (100_000, 50_000)
    distinct = (1, 32, 1000) if short else (1, 32, 1000, 10_000)
    kinds = ("selectors", "taints", "affinity", "mixed")
    full_scale = (10, 1000) if short else (100, 500_000)
    return [
        [
            PlacementCase(
                name="full scale", clusters=full_scale[0], nodes=full_scale[1], profiled=True
            )
        ],
        [PlacementCase(name=f"nodes {count}", nodes=count) for count in nodes],
        [PlacementCase(name=f"clusters {count}", clusters=count, nodes=some) for count in clusters],
        [PlacementCase(name=f"shapes {count}", shapes=count, nodes=few) for count in distinct],
        [PlacementCase(name=f"constraints {kind}", kind=kind, nodes=few) for kind in kinds],
        [PlacementCase(name=f"sources {count}", sources=count, nodes=few) for count in (1, 4, 16)],
        [
            PlacementCase(name=f"churn {churn:g}", churn=churn, nodes=some)
            for churn in (0, 0.01, 0.1)
        ],
    ]


def main() -> None:
    """Measure all curves."""
    options = parse_arguments(__doc__, pods=20_000, patience=300.0, only="")
    pods = 2000 if options.short else options.pods
    patience = 20.0 if options.short else options.patience
    report = Report("decide")
    for curve in list_curves(short=options.short):
        for case in curve:
            if not case.name.startswith(options.only):
                continue
            began = time.process_time()
            report_case(report, case, measure(case, pods))
            took = time.process_time() - began
            print_progress(f"{case.name}: {took:.1f} s")
            if took > patience:
                print_progress(
                    f"skipping the rest of this curve: the case took over {patience:g} s"
                )
                break
    if "rules".startswith(options.only):
        report_rules(report, pods, 3000 if options.short else 50_000)
    if "packing".startswith(options.only):
        report_packing(report, pods, 3000 if options.short else 50_000)
    report.show()


if __name__ == "__main__":
    main()
