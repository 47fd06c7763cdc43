"""Formats the demo's summary: the durations, where each step ran, and commands to try next."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec
from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from mcs.demo.observer import WorkflowStepProgress
from mcs.demo.scenarios import DemoClusterCapacity, DemoScenario
from mcs.testing.workflows import WorkflowStepResult
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import build_text, cluster, command, good, node, quiet
from mcs.text.tables import create_table

_CHART_COLUMNS: Final = 44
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


def render_demo_summary(
    results: Sequence[ScenarioResult], *, speed: float = 1.0, charts: bool = True
) -> RenderableType:
    """Render a table of durations and, if `charts` is true, a chart for each scenario."""
    parts: list[RenderableType] = [Text(), _render_durations(results, speed)]
    for result in results if charts else ():
        parts += [Text(result.scenario.title, "bold"), render_step_chart(result), Text()]
    return Group(*parts)


def render_interruption_message(folder: Path, program: str = "mcs") -> RenderableType:
    """Render the message for an interrupted demo. Print it with `soft_wrap=True`."""
    log_command = command(f"{program} log --demo-dir {folder}")
    return to_rich_text(build_text("Interrupted. The log was kept: ", log_command))


def render_step_chart(result: ScenarioResult) -> Table:
    """Render a Gantt chart that shows when each step waited (dots), and when and where it ran."""
    table = Table.grid(padding=(0, 2, 0, 0))
    begin = min((step_run.created_s for step_run in result.step_runs), default=0.0)
    end = max((step_run.ended_s or begin for step_run in result.step_runs), default=begin)
    scale = _CHART_COLUMNS / max(end - begin, 1e-9)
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
        step = step_run.name.removeprefix(f"{step_run.run}-")
        table.add_row(Text(f"  {step}"), bar, where)
    return table


def _render_durations(played: Sequence[ScenarioResult], speed: float) -> Table:
    right = ("at once", "took", "best", "over")
    table = create_table("scenario", *right, right=right)
    # On a narrow terminal, wrap the titles so that the numbers are not cut off.
    table.columns[0].no_wrap = False
    for result in played:
        slots = sum(result.capacities[name].slots for name in result.scenario.clusters)
        over = result.duration_s - result.fastest_s
        took = Text(f"{result.duration_s:.1f} s", "bold green" if result.succeeded else "bold red")
        table.add_row(
            Text(result.scenario.title),
            str(slots),
            took,
            f"{result.fastest_s:.0f} s",
            f"{over:.1f} s",
        )
    if speed != 1:
        table.caption = f"seconds of a clock that ran {speed:g} times as fast"
    return table


def render_suggested_commands(
    results: Sequence[ScenarioResult], folder: Path, program: str = "mcs"
) -> RenderableType:
    """Render a list of commands for exploring the demo's log.

    `program` is the command that invokes mcs. Print the result with `soft_wrap=True`, so that the
    commands can be copied.
    """
    option = f"--demo-dir {folder}"
    elected = [work for result in results for work in result.step_runs if work.elected]
    waited = max(elected, key=lambda work: (work.started_s or 0.0) - work.created_s, default=None)
    suggestions = [
        ("browse the run in the web UI, with a timeline", f"ui {option}"),
        ("list all events", f"log {option}"),
    ]
    if waited is not None:
        name = f"default/{waited.name}"
        suggestions.append(("explain the pod that waited longest", f"why {option} {name}"))
        suggestions.append(("list the events of this pod", f"log {option} --pod {name}"))
    suggestions.append(("print the events as JSON", f"log {option} --json | head -3"))
    suggestions.append(("show the final state of clusters and pods", f"status {option}"))
    suggestions.append(("replay the log and compare every decision", f"verify {option}"))
    suggestions.append(("watch it again", f"replay {option} --follow"))
    lines = [
        to_rich_text(build_text(*part))
        for comment, arguments in suggestions
        for part in ((quiet(f"  # {comment}"),), ("  ", command(f"{program} {arguments}")))
    ]
    succeeded = all(result.succeeded for result in results)
    head = build_text(good("All steps succeeded. ") if succeeded else "", "The log was kept. Try:")
    tail = build_text(quiet("These commands start the demo's nats-server while they run."))
    return Group(to_rich_text(head), *lines, to_rich_text(tail))
