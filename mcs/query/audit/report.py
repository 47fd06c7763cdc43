"""The report of ``mcs verify``: counts, each difference with both versions, and the verdict."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import Final

import msgspec
from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from mcs.projections.state import RULES
from mcs.query.audit.findings import CheckpointCheck, Counts, Findings, LogDifference
from mcs.query.audit.frame_diff import Field, differing
from mcs.query.status.model import SILENT_S
from mcs.text.amounts import format_clock_time, format_duration
from mcs.text.log_lines import LogLine, format_log_line
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import StyledText, bad, build_text, good, quiet, to_plain_text, wait
from mcs.text.tables import create_table


class Verdict(StrEnum):
    """The result in one word."""

    CLEAN = "clean"
    PARTIAL = "partial"  # no difference, but some cycles could not be derived again
    DIFFERS = "differs"


EXIT_CODES: Final = {Verdict.CLEAN: 0, Verdict.DIFFERS: 7, Verdict.PARTIAL: 8}


_CHECKPOINTS: Final[dict[CheckpointCheck, tuple[StyledText, ...]]] = {
    CheckpointCheck.AGREES: (build_text("The log contains the expected checkpoint."),),
    CheckpointCheck.MANIFEST: (
        build_text("The log contains its manifest's checkpoint."),
        build_text(quiet("To find out whether the export is complete, pass a newer one: --expect")),
    ),
    CheckpointCheck.DIFFERS: (
        build_text(bad("The log does not contain the expected checkpoint.")),
    ),
    CheckpointCheck.NOT_REACHED: (
        build_text(wait("The expected checkpoint is after the difference: not compared.")),
    ),
    CheckpointCheck.OUT_OF_REACH: (
        build_text(wait("The expected checkpoint is older than the log's head: pass a newer one.")),
    ),
    CheckpointCheck.NOT_ASKED: (
        build_text(
            quiet("To find out whether the log's end is missing, pass a checkpoint: --expect")
        ),
    ),
}


class Shown(msgspec.Struct, frozen=True, kw_only=True):
    """One difference; ``led`` are the events before it, oldest first."""

    flaw: str
    stream: str
    sequence: int
    subject: str
    cycle: int
    words: str
    fields: tuple[Field, ...]
    expected: str | None
    found: str | None
    led: tuple[str, ...]


class VerificationReport(msgspec.Struct, frozen=True, kw_only=True):
    """The whole report as data. Rates are per second of verification."""

    verdict: Verdict
    counts: Counts
    differences: tuple[Shown, ...]
    more: int
    expected: CheckpointCheck
    heads: tuple[int, int]
    checkpoint: str
    cycle: int
    rules: int
    scheduler: str
    seconds: float
    messages_rate: float
    decisions_rate: float


def verdict_of(findings: Findings) -> Verdict:
    """The verdict on a log."""
    if not findings.clean:
        return Verdict.DIFFERS
    return Verdict.CLEAN if findings.whole else Verdict.PARTIAL


def report(
    findings: Findings,
    led: Sequence[Sequence[LogLine]],
    *,
    seconds: float,
    exported: bool = False,
) -> VerificationReport:
    """The report as data; ``led`` holds the events before each difference."""
    counts, per = findings.counts, max(seconds, 1e-9)
    return VerificationReport(
        verdict=verdict_of(findings),
        counts=counts,
        differences=tuple(
            Shown(
                flaw=each.flaw,
                stream=each.stream,
                sequence=each.sequence,
                subject=each.subject,
                cycle=each.cycle,
                words=each.words,
                fields=differing(each.expected, each.found),
                expected=_text(each.expected),
                found=_text(each.found),
                led=tuple(to_plain_text(format_log_line(line)) for line in lines),
            )
            for each, lines in zip(findings.differences, led, strict=True)
        ),
        more=findings.more,
        expected=findings.checkpoint_check,
        heads=findings.heads,
        checkpoint=str(findings.checkpoint),
        cycle=findings.cycle,
        rules=RULES,
        scheduler=to_plain_text(_scheduler(findings, exported=exported)),
        seconds=seconds,
        messages_rate=(counts.observations + counts.decision_frames) / per,
        decisions_rate=counts.decisions / per,
    )


def verdict_view(
    findings: Findings, led: Sequence[Sequence[LogLine]], *, seconds: float, exported: bool = False
) -> RenderableType:
    """The report as tables and sentences."""
    parts: list[RenderableType] = [_table(findings.counts, seconds)]
    for each, lines in zip(findings.differences, led, strict=True):
        parts += [*_difference(each, lines), Text()]
    if findings.more:
        parts.append(to_rich_text(build_text(bad(f"and {findings.more} more differences"))))
    for remark in _remarks(findings, exported=exported):
        parts.append(to_rich_text(remark))
    parts.append(to_rich_text(_conclusion(findings)))
    return Group(*parts)


def _table(counts: Counts, seconds: float) -> Table:
    table = create_table("", "count", "how", right=("count",))
    messages = counts.observations + counts.decision_frames
    rate = f"{messages / max(seconds, 1e-9):,.0f} messages/s in {format_duration(seconds)}"
    rows: list[tuple[str, int, str]] = [
        ("observations", counts.observations, "no gap in sequences; running digest"),
        ("decision frames", counts.decision_frames, "no gap in sequences; chained by digests"),
        ("decisions", counts.decisions, f"{counts.derived_decisions} derived again"),
        ("cycles", counts.cycles, rate),
        ("  derived again", counts.derived, "same state and same decisions, byte for byte"),
        ("  claims", counts.claims, "first cycle of a term: state and frame checked"),
        ("  chain only", counts.chain_only, "not derived again: their observations were trimmed"),
    ]
    rows += [
        (f"  of rules {rules}", count, "not derived again: by other rules, or an older mcs")
        for rules, count in sorted(counts.other_rules.items())
    ]
    rows += [
        ("retried", counts.retried, "observations stored twice; the second copy is ignored"),
        ("late", counts.late, "observations of an agent that had been replaced"),
        ("gaps", counts.gaps, "in a cluster's observations; a full resync followed"),
    ]
    rows += [("skipped", count, name) for name, count in counts.skipped.items()]
    always = {"observations", "decision frames", "decisions", "cycles", "  derived again"}
    for name, number, remark in rows:
        if number or name in always:
            table.add_row(name, f"{number:,}", Text(remark, "bright_black"))
    return table


def _difference(difference: LogDifference, lines: Sequence[LogLine]) -> list[RenderableType]:
    parts: list[RenderableType] = [to_rich_text(build_text(bad("✗ "), difference.words))]
    fields = differing(difference.expected, difference.found)
    if fields:
        table = create_table("field", "expected", "found")
        for field in fields:
            table.add_row(field.path, Text(field.expected, "green"), Text(field.found, "red"))
        parts.append(table)
    elif difference.found is not None:
        found = (_text(difference.found) or "")[:400]
        parts.append(to_rich_text(build_text(quiet("found: "), found)))
    if lines:
        parts.append(to_rich_text(build_text("Events before it:")))
        parts += [to_rich_text(format_log_line(line)) for line in lines]
    return parts


def _remarks(findings: Findings, *, exported: bool) -> list[StyledText]:
    trimmed = [_trimmed(findings)] if findings.heads != (1, 1) else []
    scheduler = _scheduler(findings, exported=exported)
    return [*trimmed, scheduler, *_CHECKPOINTS[findings.checkpoint_check]]


def _trimmed(findings: Findings) -> StyledText:
    """What is no longer there."""
    decision, observation = findings.heads
    since = f"{format_clock_time(findings.begins_ns, date=True)} UTC"
    if findings.erased_by:
        return build_text(
            f"Erased: {findings.erased_by} had all events before decision {decision:,}, "
            f"observation {observation:,}, of {since}, erased."
        )
    return build_text(
        f"Trimmed: the log begins at decision {decision:,}, observation {observation:,}, "
        f"of {since}. Only exports have what was before."
    )


def _scheduler(findings: Findings, *, exported: bool) -> StyledText:
    """Compare the live scheduler's state, whose digest the newest cycle holds, with the replay."""
    age_s = findings.newest_s
    if age_s is None:
        return build_text(quiet("No scheduler has written to this log yet."))
    if exported:
        return build_text(quiet("An exported log has no live scheduler to compare with."))
    if age_s >= SILENT_S:
        text = f"No scheduler is active: the newest cycle is {format_duration(age_s)} old."
        return build_text(wait(text))
    if findings.clean and not (findings.counts.other_rules or findings.counts.chain_only):
        cycle = f"cycle {findings.cycle}"
        return build_text(f"The live scheduler's state at {cycle} equals the replayed state.")
    return build_text(wait("The live scheduler's state could not be compared."))


def _conclusion(findings: Findings) -> StyledText:
    whole = f"no gap up to cycle {findings.cycle}"
    match verdict_of(findings):
        case Verdict.CLEAN:
            return build_text(good("Clean"), f": {whole}, and every decision was derived again.")
        case Verdict.PARTIAL:
            return build_text(
                wait("Partial"), f": {whole}, but not every decision was derived again."
            )
        case Verdict.DIFFERS:
            first = findings.differences[0]
            place = f"{first.stream} {first.sequence}"
            return build_text(bad("Differs"), f" at {place}, after cycle {findings.cycle}.")


def _text(data: bytes | None) -> str | None:
    return None if data is None else data.decode(errors="replace")
