"""Displays the running demo, as a live view on a terminal and as plain lines otherwise."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, Self

import numpy as np
from rich.console import Console, Group
from rich.text import Text

from mcs.demo.clusters import NAMESPACE, NODE_ALLOCATABLE, DemoCluster
from mcs.demo.federation import DemoFederation
from mcs.demo.observer import WorkflowStepProgress
from mcs.demo.scenarios import DemoClusterCapacity, DemoScenario
from mcs.demo.summary import ScenarioResult, render_step_chart
from mcs.kubernetes.pods.resource_requests import compute_pod_requests
from mcs.quantities import CPU, parse
from mcs.query.listings.node_capacity import ClusterNodes, ElectedPodUsage
from mcs.query.status.live_scene import ClusterPanel, LivePodRow, LiveViewContent
from mcs.query.status.live_view import LiveView
from mcs.text.log_lines import LogLine, format_log_line
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import build_text, good, verb

_TAIL: Final = 60


class PlainScreen:
    """A demo display that prints one line for each event."""

    def __init__(self, console: Console, federation: DemoFederation) -> None:
        self._console = console
        self._federation = federation

    async def __aenter__(self) -> Self:
        self._federation.watcher.on_event = self._print
        return self

    async def __aexit__(self, *_: object) -> None:
        self._federation.watcher.on_event = None

    def begin(self, scenario: DemoScenario, capacities: Mapping[str, DemoClusterCapacity]) -> None:
        """Print the title and the explanation of a scenario."""
        self._console.print(Text(f"\n{scenario.title}\n{explain_scenario(scenario, capacities)}\n"))

    def end(self, result: ScenarioResult) -> None:
        """Print how long a scenario took."""
        self._console.print(Text(f"\n{result.scenario.title}: {_format_durations(result)}"))

    def _print(self, line: LogLine) -> None:
        self._console.print(to_rich_text(format_log_line(line)), soft_wrap=True)


class LiveScreen(LiveView):
    """A demo display that continuously redraws the nodes, the pods and the latest events."""

    def __init__(self, console: Console, federation: DemoFederation) -> None:
        super().__init__(console, self._build_scene)
        self._federation = federation
        self._scenario: DemoScenario | None = None
        self._heading = ""
        self._begun_s = 0.0

    def begin(self, scenario: DemoScenario, capacities: Mapping[str, DemoClusterCapacity]) -> None:
        """Switch the live view to a new scenario."""
        self._scenario = scenario
        self._heading = explain_scenario(scenario, capacities)
        self._begun_s = self._federation.clock.monotonic()

    def end(self, result: ScenarioResult) -> None:
        """Print the scenario's chart above the live view."""
        self._scenario = None
        took = Text.assemble((result.scenario.title, "bold"), f": {_format_durations(result)}")
        self.print(Group(Text(), took, render_step_chart(result)))

    def _build_scene(self) -> LiveViewContent | None:
        if self._scenario is None:
            return None
        run, steps, watcher = (
            self._scenario.run,
            len(self._scenario.steps),
            self._federation.watcher,
        )
        step_runs = [step for step in watcher.steps.values() if step.run == run]
        step_runs.sort(key=lambda step: (len(step.name), step.name))
        elapsed_s = self._federation.clock.monotonic() - self._begun_s
        done = sum(step.phase == "Succeeded" for step in step_runs)
        return LiveViewContent(
            title=build_text(
                verb(self._scenario.title), good(f"   {elapsed_s:.0f} s, {done} of {steps} done")
            ),
            heading=build_text(self._heading),
            places=tuple(
                _build_panel(cluster, has_joined=cluster.name in self._scenario.clusters)
                for cluster in self._federation.clusters
            ),
            pairs=tuple(_build_pair(step) for step in step_runs),
            tail=tuple(format_log_line(line) for line in list(watcher.tail)[-_TAIL:]),
            tail_title=f"events appended: {watcher.appended}",
            rows=steps,
            heads=("pod in cluster1", "runs in"),
        )


def explain_scenario(scenario: DemoScenario, capacities: Mapping[str, DemoClusterCapacity]) -> str:
    """Return a scenario's explanation, with the number of pods that fit in each cluster."""
    slots = {name: capacities[name].slots for name in scenario.clusters}
    return scenario.explanation.format(total=sum(slots.values()), **slots)


def _format_durations(result: ScenarioResult) -> str:
    return f"took {result.duration_s:.1f} s, at best {result.fastest_s:.0f} s"


def _build_panel(cluster: DemoCluster, *, has_joined: bool) -> ClusterPanel:
    """Build the display of a cluster's nodes and pods from its API server.

    The event log cannot provide this data for a cluster that has not joined yet.
    """
    names = list(cluster.nodes)
    used = np.zeros(len(names), np.int64)
    steps = []
    for pod in cluster.list_active_pods():
        node, millicores = str(pod.spec.node_name), compute_pod_requests(pod.spec).get(CPU, 0)
        used[names.index(node)] += millicores
        if pod.metadata.namespace == NAMESPACE:
            steps.append(ElectedPodUsage(node, cluster.name, millicores))
    nodes = ClusterNodes(
        names,
        allocatable={CPU: np.full(len(names), parse(CPU, NODE_ALLOCATABLE[CPU]), np.int64)},
        used={CPU: used},
        ready=np.ones(len(names), np.bool_),
        cordoned=np.zeros(len(names), np.bool_),
    )
    return ClusterPanel(
        cluster=cluster.name,
        gauges=nodes.sum_cpu_by_node_group(steps),
        note="" if has_joined else "not joined yet",
    )


def _build_pair(step: WorkflowStepProgress) -> LivePodRow:
    name, node = step.location
    return LivePodRow(
        proxy=step.name, shows=step.phase, target=name, node=node, delegate=step.execution_phase
    )
