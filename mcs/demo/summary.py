"""Formats the demo's summary: the durations, where each pod ran, next steps and the conclusion."""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec
from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from mcs.demo.observer import WorkflowStepProgress
from mcs.demo.scenarios import ONE_CLUSTER_RUN, TWO_CLUSTERS_RUN, DemoClusterCapacity, DemoScenario
from mcs.testing.workflows import WorkflowStepResult
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import build_text, cluster, command, good, node, quiet
from mcs.text.tables import create_table

# With the names of the pod, the cluster and the node, a chart fits in 80 columns.
_CHART_COLUMNS: Final = 40
# Shorter scenarios are not stretched to the full width, so that the charts can be compared.
_MIN_CHART_SPAN_S: Final = 40.0
COLOURS: Final = {"cluster1": "cyan", "cluster2": "magenta"}


class ScenarioResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a finished scenario.

    Attributes:
        fastest_s: The shortest possible duration.
        capacities: The free capacity of each cluster when the scenario started.
        outcomes: The final phase and the end time of each step.
        step_runs: The location and the timing of each step.
    """

    scenario: DemoScenario
    fastest_s: float
    capacities: Mapping[str, DemoClusterCapacity]
    outcomes: tuple[WorkflowStepResult, ...]
    step_runs: tuple[WorkflowStepProgress, ...]

    @property
    def duration_s(self) -> float:
        """The time from the creation of the first pod to the end of the last pod."""
        return max(outcome.ended_s for outcome in self.outcomes)

    @property
    def succeeded(self) -> bool:
        """Whether every step succeeded."""
        return all(outcome.phase == "Succeeded" for outcome in self.outcomes)

    def count_concurrent_pods(self) -> int:
        """Return the highest number of pods that ran at the same time."""
        spans = [
            (step_run.started_s, step_run.ended_s)
            for step_run in self.step_runs
            if step_run.started_s is not None and step_run.ended_s is not None
        ]
        return max(
            (sum(start <= moment < end for start, end in spans) for moment, _ in spans), default=0
        )


def render_demo_summary(
    results: Sequence[ScenarioResult], *, speed: float = 1.0, charts: bool = True
) -> RenderableType:
    """Render a chart for each scenario if `charts` is true, and then a table of durations."""
    parts: list[RenderableType] = []
    for result in results if charts else ():
        parts += [Text(), Text(result.scenario.title, "bold"), render_step_chart(result)]
    return Group(*parts, _render_durations(results, speed))


def render_conclusion(results: Sequence[ScenarioResult], *, speed: float = 1.0) -> RenderableType:
    """Render the sentence that compares the measured durations in one cluster and in two.

    Nothing is rendered unless both of these scenarios have run and succeeded.
    """
    durations_s = {result.scenario.run: result.duration_s for result in results if result.succeeded}
    if not {ONE_CLUSTER_RUN, TWO_CLUSTERS_RUN} <= durations_s.keys():
        return Group()
    one, two = durations_s[ONE_CLUSTER_RUN], durations_s[TWO_CLUSTERS_RUN]
    times = (
        f"{one:.0f} seconds in one cluster and {two:.0f} seconds in two"
        if speed == 1
        else f"{one:.0f} simulated seconds in one cluster and {two:.0f} in two"
    )
    return Group(Text(), Text(f"The same work took {times}.", "bold green"))


def format_demo_command(program: str, name: str, folder: Path, *arguments: str) -> str:
    """Return a shell command that runs the mcs command `name` on the demo's event log."""
    return f"{program} {shlex.join([name, '--demo-dir', str(folder), *arguments])}"


def render_interruption_message(folder: Path, program: str = "mcs") -> RenderableType:
    """Render the message for an interrupted demo. Print it with `soft_wrap=True`."""
    log_command = command(format_demo_command(program, "log", folder))
    return to_rich_text(build_text("Interrupted. The log was kept: ", log_command))


def render_step_chart(result: ScenarioResult) -> RenderableType:
    """Render a Gantt chart that shows when each pod waited (dots), and when and where it ran."""
    table = Table.grid(padding=(0, 1, 0, 0))
    begin = min((step_run.created_s for step_run in result.step_runs), default=0.0)
    end = max((step_run.ended_s or begin for step_run in result.step_runs), default=begin)
    scale = _CHART_COLUMNS / max(end - begin, _MIN_CHART_SPAN_S)
    for step_run in result.step_runs:
        name, node_name = step_run.location
        started = step_run.started_s if step_run.started_s is not None else end
        ended = step_run.ended_s if step_run.ended_s is not None else end
        before = round((step_run.created_s - begin) * scale)
        waited = max(0, round((started - begin) * scale) - before)
        ran = max(1, round((ended - begin) * scale) - before - waited)
        bar = Text(" " * before)
        bar.append("·" * waited, "bright_black")
        bar.append("━" * ran, COLOURS.get(name, "white"))
        where = (
            to_rich_text(build_text(cluster(name), " ", node(node_name)))
            if name
            else Text("nowhere")
        )
        where.stylize(COLOURS.get(name, "white"), 0, len(name))
        table.add_row(Text(f"  {step_run.name}"), bar, where)
    return Group(table, Text("  · Pending  ━ Running", "bright_black"))


def _render_durations(played: Sequence[ScenarioResult], speed: float) -> RenderableType:
    right = ("pods", "at once", "took", "best")
    table = create_table("scenario", *right, right=right)
    for result in played:
        took = Text(f"{result.duration_s:.1f} s", "bold green" if result.succeeded else "bold red")
        table.add_row(
            Text(result.scenario.title),
            str(len(result.scenario.steps)),
            str(result.count_concurrent_pods()),
            took,
            f"{result.fastest_s:.0f} s",
        )
    if speed == 1:
        return table
    note = f"The times are from a clock that ran {speed:g} times as fast.\n"
    return Group(table, Text(note, "bright_black"))


def render_suggested_commands(
    results: Sequence[ScenarioResult], folder: Path, program: str = "mcs"
) -> RenderableType:
    """Render a list of commands for exploring the demo's log.

    `program` is the command that invokes mcs. Print the result with `soft_wrap=True`, so that the
    commands can be copied.
    """
    # Only in this scenario do pods wait for capacity while the scheduler compares two clusters.
    # On a busy machine, a pod of another scenario can take longer to start without having waited.
    with_choice = [result for result in results if result.scenario.run == TWO_CLUSTERS_RUN]
    elected = [work for result in with_choice for work in result.step_runs if work.elected]
    waited = max(elected, key=lambda work: (work.started_s or 0.0) - work.created_s, default=None)
    suggestions: list[tuple[str, ...]] = [("browse the run in the web UI", "ui")]
    if waited is not None:
        suggestions.append(("explain why a pod had to wait", "why", f"default/{waited.name}"))
    suggestions += [
        ("list all events", "log"),
        ("recompute every decision from the event log", "verify"),
        ("watch the run again", "replay", "--follow"),
    ]
    succeeded = all(result.succeeded for result in results)
    lines = [
        build_text(good("All pods succeeded. ") if succeeded else "", "The log was kept. Try:")
    ]
    for comment, name, *arguments in suggestions:
        lines.append(build_text(quiet(f"  # {comment}")))
        lines.append(
            build_text("  ", command(format_demo_command(program, name, folder, *arguments)))
        )
    # Rich ignores `soft_wrap` for the members of a Group that have their own wrapping settings.
    return Text("\n").join(map(to_rich_text, lines))
