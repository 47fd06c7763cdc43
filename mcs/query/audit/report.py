"""Formats the result of `mcs verify` as text and as JSON."""

from __future__ import annotations

from collections.abc import Sequence
from enum import StrEnum
from typing import Final

import msgspec
from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from mcs.projections.state import RULES
from mcs.query.audit.findings import (
    CheckpointComparison,
    LogDifference,
    VerificationCounts,
    VerificationFindings,
)
from mcs.query.audit.frame_diff import FieldDifference, diff_frames
from mcs.query.status.model import SCHEDULER_INACTIVE_AFTER_S
from mcs.text.amounts import format_clock_time, format_duration
from mcs.text.log_lines import LogLine, format_log_line
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import StyledText, bad, build_text, good, quiet, to_plain_text, wait
from mcs.text.tables import create_table


class VerificationVerdict(StrEnum):
    """The overall result of a verification.

    Attributes:
        CLEAN: There is no difference, and every cycle was recomputed.
        PARTIAL: There is no difference, but some cycles or the checkpoint could not be checked, or
            the export has a gap.
        DIFFERS: There is at least one difference.
    """

    CLEAN = "clean"
    PARTIAL = "partial"
    DIFFERS = "differs"


EXIT_CODES: Final = {
    VerificationVerdict.CLEAN: 0,
    VerificationVerdict.DIFFERS: 7,
    VerificationVerdict.PARTIAL: 8,
}


_CHECKPOINT_REMARKS: Final[dict[CheckpointComparison, tuple[StyledText, ...]]] = {
    CheckpointComparison.AGREES: (build_text("The log contains the expected checkpoint."),),
    CheckpointComparison.MANIFEST: (
        build_text("The log contains its manifest's checkpoint."),
        build_text(quiet("To check that the export is complete, pass a newer one with --expect.")),
    ),
    CheckpointComparison.DIFFERS: (
        build_text(bad("The log does not contain the expected checkpoint.")),
    ),
    CheckpointComparison.NOT_REACHED: (
        build_text(
            wait("The expected checkpoint comes after the difference and was not compared.")
        ),
    ),
    CheckpointComparison.OUT_OF_REACH: (
        build_text(wait("The expected checkpoint was trimmed from the log. Pass a newer one.")),
    ),
    CheckpointComparison.NOT_ASKED: (
        build_text(
            quiet(
                "To check that the end of the log is not missing, pass a checkpoint with --expect."
            )
        ),
    ),
}


class ReportedDifference(msgspec.Struct, frozen=True, kw_only=True):
    """One difference in the output of `mcs verify --json`. The field names are JSON keys.

    Attributes:
        words: A sentence that describes the difference.
        fields: The fields in which the expected and the stored frame differ.
        led: The events that preceded the difference, oldest first.
    """

    flaw: str
    stream: str
    sequence: int
    subject: str
    cycle: int
    words: str
    fields: tuple[FieldDifference, ...]
    expected: str | None
    found: str | None
    led: tuple[str, ...]


class VerificationReport(msgspec.Struct, frozen=True, kw_only=True):
    """The output of `mcs verify --json`.

    The rates are the numbers of messages and decisions that were verified per second.

    For an export with gaps, `verdict` covers the whole export, `earlier_parts` has a report for
    each subfolder, and the other fields describe the part after the last gap.
    """

    verdict: VerificationVerdict
    counts: VerificationCounts
    differences: tuple[ReportedDifference, ...]
    more: int
    expected: CheckpointComparison
    heads: tuple[int, int]
    checkpoint: str
    cycle: int
    rules: int
    scheduler: str
    seconds: float
    messages_rate: float
    decisions_rate: float
    earlier_parts: dict[str, VerificationReport] = {}


def get_verification_verdict(findings: VerificationFindings) -> VerificationVerdict:
    """Return the overall result: fully verified, partly verified, or differences found."""
    if not findings.has_no_differences:
        return VerificationVerdict.DIFFERS
    return VerificationVerdict.CLEAN if findings.is_fully_verified else VerificationVerdict.PARTIAL


def build_verification_report(
    findings: VerificationFindings,
    preceding_events: Sequence[Sequence[LogLine]],
    *,
    seconds: float,
    exported: bool = False,
) -> VerificationReport:
    """Build the output of `mcs verify --json`.

    `preceding_events` has one list for each difference, with the events that led to it.
    """
    counts, per = findings.counts, max(seconds, 1e-9)
    return VerificationReport(
        verdict=get_verification_verdict(findings),
        counts=counts,
        differences=tuple(
            ReportedDifference(
                flaw=difference.flaw,
                stream=difference.stream,
                sequence=difference.sequence,
                subject=difference.subject,
                cycle=difference.cycle,
                words=difference.message,
                fields=diff_frames(difference.expected, difference.found),
                expected=_decode_frame(difference.expected),
                found=_decode_frame(difference.found),
                led=tuple(to_plain_text(format_log_line(line)) for line in lines),
            )
            for difference, lines in zip(findings.differences, preceding_events, strict=True)
        ),
        more=findings.more,
        expected=findings.checkpoint_check,
        heads=findings.heads,
        checkpoint=str(findings.checkpoint),
        cycle=findings.cycle,
        rules=RULES,
        scheduler=to_plain_text(_describe_scheduler(findings, exported=exported)),
        seconds=seconds,
        messages_rate=(counts.observations + counts.decision_frames) / per,
        decisions_rate=counts.decisions / per,
    )


def format_verification(
    findings: VerificationFindings,
    preceding_events: Sequence[Sequence[LogLine]],
    *,
    seconds: float,
    exported: bool = False,
) -> RenderableType:
    """Format the counts, the differences and the overall result for a terminal."""
    parts: list[RenderableType] = [_format_counts(findings.counts, seconds)]
    for difference, lines in zip(findings.differences, preceding_events, strict=True):
        parts += [*_format_difference(difference, lines), Text()]
    if findings.more:
        parts.append(to_rich_text(build_text(bad(f"and {findings.more} more differences"))))
    for remark in _build_remarks(findings, exported=exported):
        parts.append(to_rich_text(remark))
    parts.append(to_rich_text(_format_conclusion(findings)))
    return Group(*parts)


def _format_counts(counts: VerificationCounts, seconds: float) -> Table:
    table = create_table("", "COUNT", "HOW", right=("COUNT",))
    messages = counts.observations + counts.decision_frames
    rate = f"{messages / max(seconds, 1e-9):,.0f} messages/s in {format_duration(seconds)}"
    rows: list[tuple[str, int, str]] = [
        ("observations", counts.observations, "no gap in sequences; running digest"),
        ("decision frames", counts.decision_frames, "no gap in sequences; chained by digests"),
        ("decisions", counts.decisions, f"{counts.derived_decisions} recomputed"),
        ("cycles", counts.cycles, rate),
        ("  recomputed", counts.derived, "same state and same decisions, byte for byte"),
        ("  claims", counts.claims, "first cycle of a term: state and frame checked"),
        ("  chain only", counts.chain_only, "not recomputed: their observations were trimmed"),
    ]
    rows += [
        (f"  rules version {rules}", count, "not recomputed: decided by another version of mcs")
        for rules, count in sorted(counts.other_rules.items())
    ]
    rows += [
        ("retried", counts.retried, "observations stored twice; the second copy is ignored"),
        ("late", counts.late, "observations of an agent that had been replaced"),
        ("gaps", counts.gaps, "in a cluster's observations; a full resync followed"),
    ]
    rows += [("skipped", count, name) for name, count in counts.skipped.items()]
    always = {"observations", "decision frames", "decisions", "cycles", "  recomputed"}
    for name, number, remark in rows:
        if number or name in always:
            table.add_row(name, f"{number:,}", Text(remark, "bright_black"))
    return table


def _format_difference(difference: LogDifference, lines: Sequence[LogLine]) -> list[RenderableType]:
    parts: list[RenderableType] = [to_rich_text(build_text(bad("✗ "), difference.message))]
    fields = diff_frames(difference.expected, difference.found)
    if fields:
        table = create_table("FIELD", "EXPECTED", "FOUND")
        for field in fields:
            table.add_row(field.path, Text(field.expected, "green"), Text(field.found, "red"))
        parts.append(table)
    elif difference.found is not None:
        found = (_decode_frame(difference.found) or "")[:400]
        parts.append(to_rich_text(build_text(quiet("found: "), found)))
    if lines:
        parts.append(to_rich_text(build_text("Events before it:")))
        parts += [to_rich_text(format_log_line(line)) for line in lines]
    return parts


def _build_remarks(findings: VerificationFindings, *, exported: bool) -> list[StyledText]:
    trimmed = [_describe_trim(findings)] if findings.heads != (1, 1) else []
    scheduler = _describe_scheduler(findings, exported=exported)
    return [*trimmed, scheduler, *_CHECKPOINT_REMARKS[findings.checkpoint_check]]


def _describe_trim(findings: VerificationFindings) -> StyledText:
    """Describe where a trimmed or erased log begins."""
    decision, observation = findings.heads
    since = f"{format_clock_time(findings.begins_ns, date=True)} UTC"
    if findings.erased_by:
        return build_text(
            f"Erased: {findings.erased_by} erased all events before decision {decision:,} and "
            f"observation {observation:,} ({since})."
        )
    return build_text(
        f"Trimmed: the log begins at decision {decision:,} and observation {observation:,} "
        f"({since}). Earlier events exist only in exports."
    )


def _describe_scheduler(findings: VerificationFindings, *, exported: bool) -> StyledText:
    """Describe whether the active scheduler's state equals the state folded from the log.

    The newest cycle contains the digest of that scheduler's state, so it was already compared.
    """
    age_s = findings.newest_s
    if age_s is None:
        return build_text(quiet("No scheduler has written to this log yet."))
    if exported:
        return build_text(quiet("An exported log has no live scheduler to compare with."))
    if age_s >= SCHEDULER_INACTIVE_AFTER_S:
        text = f"No scheduler is active: the newest cycle is {format_duration(age_s)} old."
        return build_text(wait(text))
    if findings.has_no_differences and not (
        findings.counts.other_rules or findings.counts.chain_only
    ):
        cycle = f"cycle {findings.cycle}"
        return build_text(f"The live scheduler's state at {cycle} equals the replayed state.")
    return build_text(wait("The live scheduler's state could not be compared."))


def _format_conclusion(findings: VerificationFindings) -> StyledText:
    extent = f"no gap up to cycle {findings.cycle}"
    match get_verification_verdict(findings):
        case VerificationVerdict.CLEAN:
            return build_text(good("Clean"), f": {extent}, and every decision was recomputed.")
        case VerificationVerdict.PARTIAL:
            return build_text(
                wait("Partial"), f": {extent}, but not every decision was recomputed."
            )
        case VerificationVerdict.DIFFERS:
            first = findings.differences[0]
            place = f"{first.stream} {first.sequence}"
            return build_text(bad("Differs"), f" at {place}, after cycle {findings.cycle}.")


def _decode_frame(data: bytes | None) -> str | None:
    return None if data is None else data.decode(errors="replace")
