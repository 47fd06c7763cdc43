"""Prints a comparison as tables."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from itertools import islice
from typing import Final

from rich.console import Console
from rich.table import Table

from mcs.planning.estimate.comparison import Comparison, NodesNeeded, Row
from mcs.planning.estimate.measures import Utilization
from mcs.planning.workload import Workload
from mcs.text.amounts import lasting
from mcs.text.phrases import Phrase, bad, good, phrase, quiet
from mcs.text.styles import paint
from mcs.text.tables import table_of

_BARS: Final = "▁▂▃▄▅▆▇█"
_MAX_REASONS: Final = 5
_WIDTH: Final = 120  # of a file or a pipe


def print_comparison(workload: Workload, found: Comparison) -> None:
    """Print waits, utilization and nodes needed."""
    width = None if sys.stdout.isatty() else _WIDTH
    console = Console(highlight=False, soft_wrap=True, width=width)
    demand = (f"{workload.demand(name):.0%} of {_short(name)}" for name in workload.resources)
    console.print(
        f"[bold]{workload.name}[/]: {_count(len(workload.pods), 'pod')} in "
        f"{lasting(workload.arrivals_last_s)} for {_count(len(workload.clusters), 'cluster')} with "
        f"{_count(workload.nodes, 'node')}; average demand: {', '.join(demand)}"
    )
    for note in workload.notes:
        console.print(paint(phrase(quiet(note))))
    console.print("\n[bold]Waiting time[/], from creation to placement")
    console.print(_waits(found.playbacks))
    for row in found.playbacks:
        for words in _unschedulable(row):
            console.print(paint(words))
    if any(row.growing for row in found.playbacks):
        console.print("\n[bold]Machines[/], until the last pod ends")
        console.print(_machines(found.playbacks))
    console.print("\n[bold]Utilization[/], until the last pod is placed")
    console.print(_utilization(found.playbacks))
    if found.nodes_needed:
        console.print("\n[bold]Nodes needed[/] for every pod to start at once")
        console.print(_nodes_needed(found.nodes_needed))
        for each in found.nodes_needed:
            console.print(paint(_conclusion(each)))


def _waits(rows: list[Row]) -> Table:
    right = ("no wait", "mean", "p50", "p90", "p99", "max", "remote", "makespan", "unschedulable")
    table = table_of("clusters", "policy", *right, right=right)
    for row in rows:
        measures = row.measures
        waits = measures.waits
        times = (waits.mean_s, waits.p50_s, waits.p90_s, waits.p99_s, waits.max_s)
        table.add_row(
            *_played(row),
            f"{waits.no_wait:.1%}",
            *(lasting(time) if time else "0" for time in times),
            f"{measures.remote / max(1, measures.ran):.0%}",
            lasting(measures.makespan_s),
            str(measures.unschedulable),
        )
    return table


def _played(row: Row) -> tuple[str, str]:
    """The clusters and the policy."""
    return "  growing" if row.growing else row.clusters, row.policy


def _machines(rows: list[Row]) -> Table:
    right = ("bought", "machine time", "idle")
    table = table_of("clusters", "policy", *right, right=right)
    for row in rows:
        found = row.measures.machines
        idle = f"{found.idle_s / max(1, found.paid_s):.0%}"
        table.add_row(*_played(row), str(found.bought), lasting(found.paid_s), idle)
    return table


def _unschedulable(row: Row) -> Iterator[Phrase]:
    """Which pods would never run, and why."""
    clusters = f"{row.clusters}, growing" if row.growing else row.clusters
    for reason, count in islice(row.reasons.items(), _MAX_REASONS):
        pods = bad(f"{_count(count, 'pod')} unschedulable")
        yield phrase(pods, f" ({clusters}, {row.policy}): {reason}")
    if rest := sum(islice(row.reasons.values(), _MAX_REASONS, None)):
        yield phrase(quiet(f"and {rest} more"))


def _utilization(rows: list[Row]) -> Table:
    right = ("used", "fragmented", "free", "peak")
    table = table_of("clusters", "policy", "resource", *right, "used, over time", right=right)
    for row in rows:
        for number, (name, found) in enumerate(row.measures.utilization.items()):
            first = ("", "") if number else _played(row)
            shares = (found.used, found.fragmented, 1 - found.used - found.fragmented, found.peak)
            table.add_row(*first, _short(name), *(f"{s:.1%}" for s in shares), _bars(found))
    return table


def _short(resource: str) -> str:
    return resource.rpartition("/")[2]


def _bars(found: Utilization) -> str:
    last = len(_BARS) - 1
    return "".join(_BARS[min(last, int(share * len(_BARS)))] for share in found.timeline)


def _nodes_needed(found: list[NodesNeeded]) -> Table:
    right = ("today", "separate", "federation", "saved")
    table = table_of("policy", *right, right=right)
    for each in found:
        nodes = each.nodes
        saved = nodes.separate - nodes.federation
        figures = (nodes.nodes, nodes.separate, nodes.federation, saved)
        table.add_row(each.policy, *map(str, figures))
    return table


def _conclusion(found: NodesNeeded) -> Phrase:
    nodes = found.nodes
    saved = nodes.separate - nodes.federation
    return phrase(
        f"{found.policy}: separate clusters need {_count(nodes.separate, 'node')}, a federation "
        f"{nodes.federation}: ",
        good(f"{_count(saved, 'node')} saved") if saved > 0 else bad("no node saved"),
        quiet(f" (without {_count(nodes.left_out, 'pod')} that no node at home could run)")
        if nodes.left_out
        else "",
    )


def _count(number: int, thing: str) -> str:
    return f"{number} {thing}" if number == 1 else f"{number} {thing}s"
