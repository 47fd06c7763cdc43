"""Prints a run: its plan, the log, the requests of processes, faults and the result."""

from __future__ import annotations

from collections.abc import Iterator

from mcs.testing.virtual_time import EPOCH_S
from mcs.text.log_lines import LogFormatter, columns
from mcs.text.phrases import Phrase, bad, cluster, good, phrase, plain, quiet, wait
from simulator.runner import RunResult
from simulator.world import Note

_WHO_WIDTH = 14
_POSITION = 9


def trace_lines(result: RunResult, *, last: int = 0) -> Iterator[Phrase]:
    """The events of a run in order of time; ``last``: only so many. The run must have kept its
    trace.
    """
    lines = sorted([*_log(result), *_notes(result)], key=lambda line: line[0])
    for at_s, words in lines[-last:]:
        yield phrase(quiet(f"{at_s:8.3f} s  "), words)


def summary(result: RunResult) -> Phrase:
    """The result in one sentence."""
    plan = result.plan
    faults = f"{sum(result.fault_counts.values())} faults" if result.fault_counts else "no fault"
    head = phrase(
        f"seed {plan.seed}: ",
        f"{result.lasted_s:.0f} s, {result.events} frames, {result.pods} pods, {faults}: ",
    )
    if not result.failure:
        return phrase(head, good("every invariant held"))
    return phrase(head, bad(result.failure))


def plan_lines(result: RunResult) -> Iterator[Phrase]:
    """The plan of a run."""
    plan = result.plan
    for each in plan.clusters:
        nodes = ", ".join(f"{milli}m" for milli in each.nodes)
        late = f", joins at {each.begins_s:.1f} s" if each.begins_s else ""
        roles = " and ".join(each.roles)
        yield phrase(
            "  ", cluster(each.name), f": {roles}; nodes {nodes}; agents {each.agents}{late}"
        )
    yield phrase(
        f"  schedulers {plan.schedulers}; a cluster is lost after {plan.lost_after_s} s of silence;"
        f" faults for {plan.fault_phase_s:.1f} s"
    )
    if plan.adapter:
        yield phrase("  processes use the NATS adapter, over a server in memory")
    for item in plan.workload:
        yield phrase("  workload  ", str(item))
    for fault in plan.faults:
        yield phrase("  fault     ", wait(str(fault)))


def _log(result: RunResult) -> Iterator[tuple[float, Phrase]]:
    formatter = LogFormatter()
    for stored in result.log:
        for line in formatter.lines(stored):
            if line.quiet:
                continue
            _, position, concerned, words = columns(line)
            line_words = phrase(_padded(concerned, _WHO_WIDTH), _padded(position, _POSITION), words)
            yield stored.time_ns / 1e9 - EPOCH_S, line_words


def _notes(result: RunResult) -> Iterator[tuple[float, Phrase]]:
    for note in result.notes:
        yield note.at_s, _note_line(note)


def _note_line(note: Note) -> Phrase:
    if not note.process:
        return phrase(wait(f"—— {note.text.strip()}"))
    return phrase(_padded(phrase(quiet(note.process)), _WHO_WIDTH), " " * _POSITION, note.text)


def _padded(words: Phrase, width: int) -> Phrase:
    return phrase(words, " " * max(1, width - len(plain(words))))
