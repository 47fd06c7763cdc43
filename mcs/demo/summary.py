"""The summary of the demo: durations, which step ran where, and commands to try next."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

import msgspec
from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from mcs.demo.observer import StepRun
from mcs.demo.scenarios import Capacity, Scenario
from mcs.testing.workflows import Outcome
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import build_text, cluster, command, good, node, quiet
from mcs.text.tables import create_table

_CHART: Final = 44  # columns of the time line
COLOURS: Final = {"cluster1": "cyan", "cluster2": "magenta"}


class ScenarioResult(msgspec.Struct, frozen=True, kw_only=True):
    """A finished scenario: the outcome of each step, and where and when it ran."""

    scenario: Scenario
    fastest_s: float
    capacities: Mapping[str, Capacity]
    outcomes: tuple[Outcome, ...]
    works: tuple[StepRun, ...]

    @property
    def took_s(self) -> float:
        """From the first pod's creation to the end of the last one."""
        return max(outcome.ended_s for outcome in self.outcomes)

    @property
    def succeeded(self) -> bool:
        """Whether every step succeeded."""
        return all(outcome.phase == "Succeeded" for outcome in self.outcomes)


def summary(
    played: Sequence[ScenarioResult], *, speed: float = 1.0, charts: bool = True
) -> RenderableType:
    """Durations, and with ``charts`` where each step ran."""
    parts: list[RenderableType] = [Text(), _durations(played, speed)]
    for each in played if charts else ():
        parts += [Text(each.scenario.title, "bold"), chart(each), Text()]
    return Group(*parts)


def interrupted(folder: Path, program: str = "mcs") -> RenderableType:
    """The message after an interruption; print it like ``what_next``."""
    typed = command(f"{program} log --demo-dir {folder}")
    return to_rich_text(build_text("Interrupted. The log was kept: ", typed))


def chart(played: ScenarioResult) -> Table:
    """One bar for each step: when it waited (dots) and ran, and where."""
    table = Table.grid(padding=(0, 2, 0, 0))
    begin = min((work.created_s for work in played.works), default=0.0)
    end = max((work.ended_s or begin for work in played.works), default=begin)
    scale = _CHART / max(end - begin, 1e-9)
    for work in played.works:
        name, node_name = work.place
        started = work.started_s if work.started_s is not None else end
        ended = work.ended_s if work.ended_s is not None else end
        before = round((work.created_s - begin) * scale)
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
        step = work.name.removeprefix(f"{work.run}-")
        table.add_row(Text(f"  {step}"), bar, where)
    return table


def _durations(played: Sequence[ScenarioResult], speed: float) -> Table:
    right = ("at once", "took", "best", "over")
    table = create_table("scenario", *right, right=right)
    table.columns[0].no_wrap = False  # on a narrow terminal titles wrap, not figures
    for each in played:
        slots = sum(each.capacities[name].slots for name in each.scenario.clusters)
        over = each.took_s - each.fastest_s
        took = Text(f"{each.took_s:.1f} s", "bold green" if each.succeeded else "bold red")
        table.add_row(
            Text(each.scenario.title),
            str(slots),
            took,
            f"{each.fastest_s:.0f} s",
            f"{over:.1f} s",
        )
    if speed != 1:
        table.caption = f"seconds of a clock that ran {speed:g} times as fast"
    return table


def what_next(
    played: Sequence[ScenarioResult], folder: Path, program: str = "mcs"
) -> RenderableType:
    """Commands to read the log of the demo; ``program``: how to call mcs. Print it with
    ``soft_wrap``, so that the commands can be copied.
    """
    option = f"--demo-dir {folder}"
    elected = [work for each in played for work in each.works if work.elected]
    waited = max(elected, key=lambda work: (work.started_s or 0.0) - work.created_s, default=None)
    tries = [
        ("all of it in a browser, with a time line", f"ui {option}"),
        ("every event, in sentences", f"log {option}"),
    ]
    if waited is not None:
        name = f"default/{waited.name}"
        tries.append(("why one pod waited longest", f"why {option} {name}"))
        tries.append(("the events of this pod", f"log {option} --pod {name}"))
    tries.append(("the events as JSON", f"log {option} --json | head -3"))
    tries.append(("clusters and pods at the end", f"status {option}"))
    tries.append(("replay the log and compare every decision", f"verify {option}"))
    tries.append(("watch it again", f"replay {option} --follow"))
    lines = [
        to_rich_text(build_text(*part))
        for comment, typed in tries
        for part in ((quiet(f"  # {comment}"),), ("  ", command(f"{program} {typed}")))
    ]
    succeeded = all(each.succeeded for each in played)
    head = build_text(good("All steps succeeded. ") if succeeded else "", "The log was kept. Try:")
    tail = build_text(quiet("These commands start the demo's nats-server while they run."))
    return Group(to_rich_text(head), *lines, to_rich_text(tail))
