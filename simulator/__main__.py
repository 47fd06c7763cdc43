"""``python -m simulator``: runs seeds and prints what failed, with a trace and a smaller plan."""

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

from mcs.commands.options import epilog
from mcs.text.styles import paint
from simulator.campaign import Block, run_seeds, silenced
from simulator.plan_generator import generate_plan
from simulator.runner import RunResult, run
from simulator.shrink import shrink
from simulator.trace import plan_lines, summary, trace_lines

_LAST_EVENTS = 25
_SHRUNK = 3  # of many failures, so many are made smaller


@click.command(
    epilog=epilog(
        ("python -m simulator --seed 7", "one run, and whether every invariant held"),
        ("python -m simulator --seed 7 --trace", "the same, with its plan and everything it did"),
        ("python -m simulator --seeds 1000", "many, on all cores"),
        ("make sim SEEDS=20000 FROM=5000", "a long campaign, which resumes where it stopped"),
        notes="Exit code 1: an invariant was violated. A seed gives the same run on every machine, "
        "as long as the code is the same.",
    )
)
@click.option("--seed", metavar="N", type=click.IntRange(0), help="Run only this seed.")
@click.option("--trace", is_flag=True, help="With --seed: print the plan, the log and all writes.")
@click.option("--from", "begin", metavar="N", type=click.IntRange(0), default=0, help="First seed.")
@click.option("--seeds", metavar="N", type=click.IntRange(1), default=100, help="How many seeds.")
@click.option(
    "--jobs",
    metavar="N",
    type=click.IntRange(1),
    default=os.cpu_count() or 1,
    show_default="all cores",
    help="Worker processes.",
)
@click.option(
    "--journal",
    metavar="FILE",
    type=click.Path(dir_okay=False, path_type=Path),
    help="Record finished seeds in FILE, and skip those that are recorded there.",
)
@click.option(
    "--shrink/--no-shrink",
    "shrinking",
    default=True,
    help="Search for the smallest plan that still fails.",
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
    """Simulation testing: run mcs in a simulated federation, inject faults, check every invariant.

    Schedulers and agents run unchanged; time, NATS and Kubernetes are simulated. Each seed
    generates a small federation, its workload and its faults. docs/reliability.md has more.
    """
    if seed is None and trace:
        raise click.UsageError("--trace needs --seed")
    if seed is not None:
        sys.exit(_run_one(seed, trace=trace, shrinking=shrinking))
    sys.exit(_run_many(begin, seeds, jobs=jobs, journal=journal, shrinking=shrinking))


def _run_one(seed: int, *, trace: bool, shrinking: bool) -> int:
    """Run one seed; returns the exit code."""
    console = _console()
    with silenced():
        result = run(generate_plan(seed), keep_trace=trace)
    if trace:
        _print_trace(console, result)
    console.print(paint(summary(result)))
    if result.failure and not trace:
        _explain(console, result, shrinking=shrinking)
    return bool(result.failure)


def _run_many(begin: int, seeds: int, *, jobs: int, journal: Path | None, shrinking: bool) -> int:
    """Run many seeds; returns the exit code."""
    console = _console()
    total, begun_s, ran = (
        Block(begin=begin, end=begin + seeds, fault_counts={}),
        time.monotonic(),
        0,
    )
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
            ran += block.end - block.begin
            rate = ran / (time.monotonic() - begun_s)
            progress.update(task, advance=block.end - block.begin, rate=f"{rate:.1f} seeds/s")
            for failure in block.failures:
                progress.console.print(f"seed {failure.seed}: {failure.text}", markup=False)
    _summarize(console, total, time.monotonic() - begun_s)
    for failure in total.failures[:_SHRUNK]:
        with silenced():
            result = run(generate_plan(failure.seed))
        console.print(paint(summary(result)))
        if result.failure:
            _explain(console, result, shrinking=shrinking)
    return bool(total.failures)


def _console() -> Console:
    return Console(highlight=False, soft_wrap=True)


def _print_trace(console: Console, result: RunResult, *, last: int = 0) -> None:
    """The plan of a run and its events; ``last``: only so many of them."""
    for words in plan_lines(result):
        console.print(paint(words))
    console.print("\nThe last events:" if last else "")
    for words in trace_lines(result, last=last):
        console.print(paint(words))


def _explain(console: Console, result: RunResult, *, shrinking: bool) -> None:
    """The smallest plan found that violates the same invariant, and the last events of its run."""
    if shrinking:
        with silenced():
            smallest, runs = shrink(result, run)
            result = run(smallest.plan, keep_trace=True)
        console.print(f"\nThe smallest plan found that violates {result.invariant} ({runs} runs):")
    _print_trace(console, result, last=_LAST_EVENTS)
    console.print(paint(summary(result)))
    click.echo(f"\nThe whole run: python -m simulator --seed {result.plan.seed} --trace")


def _summarize(console: Console, total: Block, took_s: float) -> None:
    count = total.end - total.begin
    console.print(
        f"{count} seeds from {total.begin} in {took_s:.0f} s ({count / took_s:.1f} seeds/s): "
        f"{total.simulated_s / 3600:.1f} simulated hours, {total.events} frames, "
        f"{total.pods} pods, {sum(total.fault_counts.values())} faults"
    )
    table = Table("fault", "times", box=None)
    for kind, times in sorted(total.fault_counts.items(), key=lambda item: (-item[1], item[0])):
        table.add_row(kind, str(times))
    console.print(table)
    violated = Counter(failure.invariant for failure in total.failures)
    if violated:
        found = ", ".join(f"{name}: {times}" for name, times in sorted(violated.items()))
        console.print(f"[bold red]{len(total.failures)} seeds failed[/] ({found})")
    else:
        console.print("[green]every invariant held[/]")


if __name__ == "__main__":
    main()
