"""The `python -m simulator` command, which runs seeds and explains their failures."""

from __future__ import annotations

import os
import sys
import time
from collections import Counter
from pathlib import Path

import click
from rich.console import Console
from rich.progress import BarColumn, MofNCompleteColumn, Progress, TextColumn, TimeRemainingColumn
from rich.table import Table

from mcs.commands.cli_support.options import format_help_epilog
from mcs.text.rich_text import to_rich_text
from simulator.campaign import SeedBlock, run_seeds, suppress_logging
from simulator.plan_generator import generate_plan
from simulator.runner import RunResult, run
from simulator.shrink import shrink
from simulator.trace import format_plan, format_summary, format_trace

_LAST_EVENTS = 25
"""Number of events that are printed for a failed run."""
_MAX_EXPLAINED = 3
"""Maximum number of failed seeds that are shrunk and explained after a campaign."""


@click.command(
    epilog=format_help_epilog(
        ("python -m simulator --seed 7", "run one seed and check every invariant"),
        ("python -m simulator --seed 7 --trace", "also print the plan and all events of the run"),
        ("python -m simulator --seeds 1000", "run 1000 seeds on all cores"),
        ("make sim SEEDS=20000 FROM=5000", "run many seeds, and resume after an interruption"),
        notes="The exit code is 1 if an invariant was violated. With the same code, a seed "
        "produces the same run on every machine.",
    )
)
@click.option("--seed", metavar="N", type=click.IntRange(0), help="Run only this seed.")
@click.option(
    "--trace",
    is_flag=True,
    help="Print the plan, the event log and all writes to API servers. Requires --seed.",
)
@click.option(
    "--from", "begin", metavar="N", type=click.IntRange(0), default=0, help="Start with this seed."
)
@click.option(
    "--seeds", metavar="N", type=click.IntRange(1), default=100, help="Number of seeds to run."
)
@click.option(
    "--jobs",
    metavar="N",
    type=click.IntRange(1),
    default=os.cpu_count() or 1,
    show_default="all cores",
    help="Number of worker processes.",
)
@click.option(
    "--journal",
    metavar="FILE",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Record finished seeds in FILE, and skip the seeds that FILE already lists.",
)
@click.option(
    "--shrink/--no-shrink",
    "shrinking",
    default=True,
    help="After a failure, search for the smallest plan that violates the same invariant.",
)
def main(
    *,
    seed: int | None,
    trace: bool,
    begin: int,
    seeds: int,
    jobs: int,
    journal: Path | None,
    shrinking: bool,
) -> None:
    """Run mcs in a simulated federation, inject faults, and check every invariant.

    Schedulers and agents run unchanged, while time, NATS and Kubernetes are simulated. Each seed
    generates a small federation, its workload and its faults. For details, see
    docs/contributing/simulator.md.
    """
    if seed is None and trace:
        raise click.UsageError("--trace requires --seed")
    if seed is not None:
        sys.exit(_run_one(seed, trace=trace, shrinking=shrinking))
    sys.exit(_run_many(begin, seeds, jobs=jobs, journal=journal, shrinking=shrinking))


def _run_one(seed: int, *, trace: bool, shrinking: bool) -> int:
    """Run one seed, print its result, and return the exit code."""
    console = _create_console()
    with suppress_logging():
        result = run(generate_plan(seed), keep_trace=trace)
    if trace:
        _print_trace(console, result)
    console.print(to_rich_text(format_summary(result)))
    if result.failure and not trace:
        _explain_failure(console, result, shrinking=shrinking)
    return bool(result.failure)


def _run_many(begin: int, seeds: int, *, jobs: int, journal: Path | None, shrinking: bool) -> int:
    """Run a range of seeds with a progress bar, print a summary, and return the exit code."""
    console = _create_console()
    total = SeedBlock(begin=begin, end=begin + seeds, fault_counts={})
    started_s, finished = time.monotonic(), 0
    columns = (
        BarColumn(),
        MofNCompleteColumn(),
        TextColumn("{task.fields[rate]}"),
        TimeRemainingColumn(),
    )
    with Progress(*columns, console=Console(stderr=True)) as progress:
        task = progress.add_task("seeds", total=seeds, rate="")
        for block in run_seeds(begin, seeds, jobs=jobs, journal=journal):
            total.add(block)
            finished += block.end - block.begin
            rate = finished / (time.monotonic() - started_s)
            progress.update(task, advance=block.end - block.begin, rate=f"{rate:.1f} seeds/s")
            for failure in block.failures:
                progress.console.print(f"seed {failure.seed}: {failure.text}", markup=False)
    _print_totals(console, total, time.monotonic() - started_s)
    # Workers return no traces, so run the failed seeds again. A run is deterministic.
    for failure in total.failures[:_MAX_EXPLAINED]:
        with suppress_logging():
            result = run(generate_plan(failure.seed))
        console.print(to_rich_text(format_summary(result)))
        if result.failure:
            _explain_failure(console, result, shrinking=shrinking)
    return bool(total.failures)


def _create_console() -> Console:
    return Console(highlight=False, soft_wrap=True)


def _print_trace(console: Console, result: RunResult, *, last: int = 0) -> None:
    """Print the plan and the events of a run, or only the `last` events if that is not 0."""
    for line in format_plan(result):
        console.print(to_rich_text(line))
    console.print("\nThe last events:" if last else "")
    for line in format_trace(result, last=last):
        console.print(to_rich_text(line))


def _explain_failure(console: Console, result: RunResult, *, shrinking: bool) -> None:
    """Print the plan and the last events of a failed run, after shrinking the plan if requested."""
    if shrinking:
        with suppress_logging():
            smallest, runs = shrink(result, run)
            result = run(smallest.plan, keep_trace=True)
        console.print(f"\nThe smallest plan found that violates {result.invariant} ({runs} runs):")
    _print_trace(console, result, last=_LAST_EVENTS)
    console.print(to_rich_text(format_summary(result)))
    click.echo(
        f"\nTo see the full trace, run: python -m simulator --seed {result.plan.seed} --trace"
    )


def _print_totals(console: Console, total: SeedBlock, duration_s: float) -> None:
    """Print the totals of a campaign, the counts of faults and mechanisms, and the violations."""
    count = total.end - total.begin
    rate = count / duration_s
    console.print(
        f"{count} seeds from {total.begin} in {duration_s:.0f} s ({rate:.1f} seeds/s): "
        f"{total.simulated_s / 3600:.1f} simulated hours, {total.events} frames, "
        f"{total.pods} pods, {sum(total.fault_counts.values())} faults"
    )
    for headings, counts in (
        (("fault", "times"), total.fault_counts),
        (("mechanism", "seeds"), total.mechanism_counts),
    ):
        table = Table(*headings, box=None)
        for name, times in sorted(counts.items(), key=lambda item: (-item[1], item[0])):
            table.add_row(name, str(times))
        console.print(table)
    violated = Counter(failure.invariant for failure in total.failures)
    if violated:
        summary = ", ".join(f"{name}: {times}" for name, times in sorted(violated.items()))
        console.print(f"[bold red]{len(total.failures)} seeds failed[/] ({summary})")
    else:
        console.print("[green]every invariant held[/]")


if __name__ == "__main__":
    main()
