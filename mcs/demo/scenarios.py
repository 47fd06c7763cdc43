"""The scenarios of the demo, and the shortest time in which each could finish.

The times are computed from the scheduler's own data about the clusters.
"""

from __future__ import annotations

import math
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from mcs.decisions.capacity.scores import ClusterScores
from mcs.events.constraints import Constraints
from mcs.names import Keys
from mcs.projections.inventory import Inventory
from mcs.quantities import CPU, parse
from mcs.testing.workflows import Step

STEP_S: Final = 10.0
DAG_S: Final = 5.0
STEPS: Final = 10
CPU_ASKED: Final = "200m"
PINNED: Final = "cluster2"


class Scenario(msgspec.Struct, frozen=True, kw_only=True):
    """Steps that are created in cluster1 and may run in ``clusters``."""

    run: str
    title: str
    clusters: tuple[str, ...]
    steps: tuple[Step, ...]


class Capacity(msgspec.Struct, frozen=True, kw_only=True):
    """Free CPU of a cluster in millicores, and how many steps fit at once."""

    free_milli: int
    slots: int


def scenarios(keys: Keys) -> tuple[Scenario, ...]:
    """All scenarios, in order."""
    both = ("cluster1", "cluster2")
    elected = {keys.elect: ""}
    pinned = elected | {keys.clustername: PINNED}
    return (
        Scenario(
            run="alone",
            title="A: ten steps, before cluster2 joins",
            clusters=("cluster1",),
            steps=tuple(_step(number, elected) for number in range(1, STEPS + 1)),
        ),
        Scenario(
            run="elected",
            title="A: ten steps, elected, over both clusters",
            clusters=both,
            steps=tuple(_step(number, elected) for number in range(1, STEPS + 1)),
        ),
        Scenario(
            run="dag",
            title=f"B: a and b, then c; b is pinned to {PINNED}",
            clusters=both,
            steps=(
                Step(name="a", run_for_s=DAG_S, cpu=CPU_ASKED, annotations=elected),
                Step(name="b", run_for_s=DAG_S, cpu=CPU_ASKED, annotations=pinned),
                Step(
                    name="c", run_for_s=DAG_S, cpu=CPU_ASKED, after=("a", "b"), annotations=elected
                ),
            ),
        ),
    )


def capacity(inventory: Inventory, cluster: str) -> Capacity:
    """The capacity of a cluster for steps, now."""
    nodes = inventory.nodes.get(cluster, {})
    free = sum(
        node.allocatable.get(CPU, 0) - inventory.get_used(cluster, name).get(CPU, 0)
        for name, node in nodes.items()
    )
    asked = {CPU: parse(CPU, CPU_ASKED)}
    slots = ClusterScores(inventory).fit(asked, Constraints(), cluster).total
    return Capacity(free_milli=free, slots=slots)


def fastest_s(scenario: Scenario, capacities: Mapping[str, Capacity]) -> float:
    """The shortest possible time in seconds: steps run in waves of those that fit at once."""
    slots = sum(capacities[name].slots for name in scenario.clusters)
    if not slots:
        return math.inf
    return sum(
        math.ceil(len(level) / slots) * max(step.run_for_s for step in level)
        for level in _levels(scenario.steps)
    )


def _levels(steps: Sequence[Step]) -> list[list[Step]]:
    """Steps by the number of steps before them."""
    depth: dict[str, int] = {}
    for step in steps:
        depth[step.name] = 1 + max((depth[name] for name in step.after), default=-1)
    levels: list[list[Step]] = [[] for _ in range(max(depth.values()) + 1)]
    for step in steps:
        levels[depth[step.name]].append(step)
    return levels


def _step(number: int, annotations: dict[str, str]) -> Step:
    return Step(
        name=f"step-{number}", run_for_s=STEP_S, cpu=CPU_ASKED, annotations=dict(annotations)
    )
