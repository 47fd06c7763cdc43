"""Terminal output of `mcs estimate`."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from itertools import islice
from typing import Final

from rich.console import Console
from rich.table import Table

from mcs.planning.estimate.comparison import EstimateReport, NodesNeeded, SimulationSummary
from mcs.planning.estimate.metrics import Utilization
from mcs.planning.statistics import shorten_resource_name
from mcs.planning.workload import SimulatedWorkload
from mcs.text.amounts import format_duration
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import StyledText, bad, build_text, good, quiet
from mcs.text.tables import create_table

_BARS: Final = "▁▂▃▄▅▆▇█"
_MAX_REASONS: Final = 5
_WIDTH_WITHOUT_TERMINAL: Final = 120


def print_estimate_report(workload: SimulatedWorkload, report: EstimateReport) -> None:
    """Print the tables of waiting times, utilization and required nodes."""
    width = None if sys.stdout.isatty() else _WIDTH_WITHOUT_TERMINAL
    console = Console(highlight=False, soft_wrap=True, width=width)
    demand = (
        f"{workload.compute_demand(name):.0%} of {shorten_resource_name(name)}"
        for name in workload.resources
    )
    console.print(
        f"[bold]{workload.name}[/]: {_pluralize(len(workload.pods), 'pod')} in "
        f"{format_duration(workload.arrival_span_s)} "
        f"for {_pluralize(len(workload.clusters), 'cluster')} "
        f"with {_pluralize(workload.node_count, 'node')}; average demand: {', '.join(demand)}"
    )
    for note in workload.notes:
        console.print(to_rich_text(build_text(quiet(note))))
    console.print("\n[bold]Waiting time[/], from creation to placement")
    console.print(_build_wait_table(report.playbacks))
    for simulation in report.playbacks:
        for line in _describe_unschedulable(simulation):
            console.print(to_rich_text(line))
    if any(simulation.growing for simulation in report.playbacks):
        console.print("\n[bold]Node time[/], until the last pod ends")
        console.print(_build_node_time_table(report.playbacks))
    console.print("\n[bold]Utilization[/], until the last pod is placed")
    console.print(_build_utilization_table(report.playbacks))
    if report.nodes_needed:
        console.print("\n[bold]Nodes needed[/] for every pod to start without waiting")
        console.print(_build_nodes_needed_table(report.nodes_needed))
        for needed in report.nodes_needed:
            console.print(to_rich_text(_describe_savings(needed)))


def _build_wait_table(simulations: list[SimulationSummary]) -> Table:
    right = ("no wait", "mean", "p50", "p90", "p99", "max", "remote", "makespan", "unschedulable")
    table = create_table("clusters", "policy", *right, right=right)
    for simulation in simulations:
        metrics = simulation.measures
        table.add_row(
            *_format_label(simulation),
            *metrics.waits.format_table_cells(),
            f"{metrics.remote / max(1, metrics.ran):.0%}",
            format_duration(metrics.makespan_s),
            str(metrics.unschedulable),
        )
    return table


def _format_label(simulation: SimulationSummary) -> tuple[str, str]:
    """Return the cells for the columns `clusters` and `policy`."""
    # In the table, a simulation with autoscaling is indented below the same simulation without
    # autoscaling.
    return "  autoscaled" if simulation.growing else simulation.clusters, simulation.policy


def _build_node_time_table(simulations: list[SimulationSummary]) -> Table:
    right = ("nodes added", "node time", "idle")
    table = create_table("clusters", "policy", *right, right=right)
    for simulation in simulations:
        time = simulation.measures.machines
        idle = f"{time.idle_s / max(1, time.paid_s):.0%}"
        table.add_row(
            *_format_label(simulation), str(time.bought), format_duration(time.paid_s), idle
        )
    return table


def _describe_unschedulable(simulation: SimulationSummary) -> Iterator[StyledText]:
    """Yield one line for each of the most common reasons why pods never ran."""
    clusters = f"{simulation.clusters}, autoscaled" if simulation.growing else simulation.clusters
    for reason, count in islice(simulation.reasons.items(), _MAX_REASONS):
        pods = bad(f"{_pluralize(count, 'pod')} unschedulable")
        yield build_text(pods, f" ({clusters}, {simulation.policy}): {reason}")
    if unlisted := sum(islice(simulation.reasons.values(), _MAX_REASONS, None)):
        yield build_text(quiet(f"and {unlisted} more"))


def _build_utilization_table(simulations: list[SimulationSummary]) -> Table:
    right = ("used", "fragmented", "free", "peak")
    table = create_table("clusters", "policy", "resource", *right, "used, over time", right=right)
    for simulation in simulations:
        for index, (name, usage) in enumerate(simulation.measures.utilization.items()):
            free = 1 - usage.used - usage.fragmented
            table.add_row(
                *(("", "") if index else _format_label(simulation)),
                shorten_resource_name(name),
                *(f"{share:.1%}" for share in (usage.used, usage.fragmented, free, usage.peak)),
                _draw_sparkline(usage),
            )
    return table


def _draw_sparkline(utilization: Utilization) -> str:
    last = len(_BARS) - 1
    return "".join(_BARS[min(last, int(share * len(_BARS)))] for share in utilization.timeline)


def _build_nodes_needed_table(results: list[NodesNeeded]) -> Table:
    right = ("current", "separate", "federation", "saved")
    table = create_table("policy", *right, right=right)
    for needed in results:
        counts = needed.nodes
        saved = counts.separate - counts.federation
        cells = (counts.nodes, counts.separate, counts.federation, saved)
        table.add_row(needed.policy, *map(str, cells))
    return table


def _describe_savings(needed: NodesNeeded) -> StyledText:
    counts = needed.nodes
    saved = counts.separate - counts.federation
    ignored = _pluralize(counts.left_out, "pod")
    return build_text(
        f"{needed.policy}: separate clusters need {_pluralize(counts.separate, 'node')}, "
        f"a federation needs {counts.federation}: ",
        good(f"{_pluralize(saved, 'node')} saved") if saved > 0 else bad("no node saved"),
        quiet(f" (ignoring {ignored} that no node in the source cluster can run)")
        if counts.left_out
        else "",
    )


def _pluralize(number: int, noun: str) -> str:
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"
