"""Campaigns, which run many seeds in parallel and can resume after an interruption.

A campaign records its progress in a journal file, with one JSON line for each finished block of
seeds. The field names of `SeedBlock` and `SeedFailure` are the keys of that file.
"""

from __future__ import annotations

import logging
import multiprocessing
import os
import threading
from collections.abc import Iterator
from concurrent.futures import FIRST_COMPLETED, Future, ProcessPoolExecutor, wait
from contextlib import contextmanager
from pathlib import Path
from typing import Final

import msgspec

from simulator.plan_generator import generate_plan
from simulator.runner import run

SEEDS_PER_BLOCK: Final = 10
"""Number of seeds that a worker runs in one task."""


class SeedFailure(msgspec.Struct, frozen=True):
    """A seed whose run failed, with the violated invariant and the failure message."""

    seed: int
    invariant: str
    text: str


class SeedBlock(msgspec.Struct, kw_only=True):
    """The combined results of a range of seeds.

    Attributes:
        begin: The first seed.
        end: The seed after the last seed.
        failures: The seeds that failed.
        simulated_s: The total virtual time of the runs.
        events: The total number of frames in their logs.
        pods: The total number of proxies.
        fault_counts: How often each kind of fault occurred.
        mechanism_counts: How many seeds reached each mechanism of the guarantee.
    """

    begin: int
    end: int
    failures: list[SeedFailure] = []
    simulated_s: float = 0.0
    events: int = 0
    pods: int = 0
    fault_counts: dict[str, int] = {}
    mechanism_counts: dict[str, int] = {}

    def add(self, other: SeedBlock) -> None:
        """Add the failures and counts of another block to this block."""
        self.failures = [*self.failures, *other.failures]
        self.simulated_s += other.simulated_s
        self.events += other.events
        self.pods += other.pods
        for kind, count in other.fault_counts.items():
            self.fault_counts[kind] = self.fault_counts.get(kind, 0) + count
        for name, count in other.mechanism_counts.items():
            self.mechanism_counts[name] = self.mechanism_counts.get(name, 0) + count


@contextmanager
def suppress_logging() -> Iterator[None]:
    """Keep the log records of mcs off the terminal, while the checkers still receive them (I10)."""
    loggers = [logging.getLogger(name) for name in ("mcs", "asyncio")]
    propagation, null_handler = [logger.propagate for logger in loggers], logging.NullHandler()
    for logger in loggers:
        logger.addHandler(null_handler)
        logger.propagate = False
    try:
        yield
    finally:
        for logger, propagated in zip(loggers, propagation, strict=True):
            logger.removeHandler(null_handler)
            logger.propagate = propagated


def run_block(begin: int, end: int) -> SeedBlock:
    """Run the seeds from `begin` up to, but not including, `end`, and combine their results."""
    block = SeedBlock(begin=begin, end=end, fault_counts={})
    for seed in range(begin, end):
        with suppress_logging():
            result = run(generate_plan(seed))
        failures = []
        if result.failure:
            failures = [SeedFailure(seed, result.invariant, result.failure)]
        block.add(
            SeedBlock(
                begin=seed,
                end=seed + 1,
                failures=failures,
                simulated_s=result.duration_s,
                events=result.events,
                pods=result.pods,
                fault_counts=result.fault_counts,
                mechanism_counts=dict.fromkeys(result.mechanisms, 1),
            )
        )
    return block


def run_seeds(
    begin: int, seeds: int, *, jobs: int, journal: Path | None = None
) -> Iterator[SeedBlock]:
    """Run a range of seeds in worker processes.

    Args:
        begin: The first seed.
        seeds: The number of seeds.
        jobs: The number of worker processes.
        journal: A file that records finished blocks. Blocks that it already lists are not run
            again.

    Yields:
        First the blocks from the journal, and then each other block as soon as it is finished.
    """
    pending = [
        (first, min(first + SEEDS_PER_BLOCK, begin + seeds))
        for first in range(begin, begin + seeds, SEEDS_PER_BLOCK)
    ]
    for block in _read_journal(journal):
        if (block.begin, block.end) in pending:
            pending.remove((block.begin, block.end))
            yield block
    # Start a new interpreter for each worker, so that no state of this process can affect a run.
    context = multiprocessing.get_context("spawn")
    with ProcessPoolExecutor(jobs, context, initializer=_exit_with_parent) as pool:
        running: set[Future[SeedBlock]] = set()
        try:
            while pending or running:
                while pending and len(running) < 2 * jobs:
                    running.add(pool.submit(run_block, *pending.pop(0)))
                done, running = wait(running, return_when=FIRST_COMPLETED)
                for future in done:
                    block = future.result()
                    _append_to_journal(journal, block)
                    yield block
        finally:
            for future in running:
                future.cancel()


def _exit_with_parent() -> None:
    """Make this worker exit when its parent is killed, instead of waiting for tasks forever."""
    parent = multiprocessing.parent_process()
    assert parent is not None

    def watch() -> None:
        parent.join()
        os._exit(1)

    threading.Thread(target=watch, daemon=True).start()


def _read_journal(journal: Path | None) -> list[SeedBlock]:
    """Read the finished blocks from the journal, and remove an incomplete last line from it."""
    if journal is None or not journal.exists():
        return []
    text = journal.read_bytes()
    # A campaign that was killed during a write leaves a partial line.
    complete = text[: text.rfind(b"\n") + 1]
    if complete != text:
        journal.write_bytes(complete)
    return [msgspec.json.decode(line, type=SeedBlock) for line in complete.splitlines()]


def _append_to_journal(journal: Path | None, block: SeedBlock) -> None:
    if journal is not None:
        journal.parent.mkdir(parents=True, exist_ok=True)
        with journal.open("ab") as file:
            file.write(msgspec.json.encode(block) + b"\n")
