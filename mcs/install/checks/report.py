"""Formats the output of `mcs check`: one line for each check, followed by its problems."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby
from typing import Final

from mcs.install.checks.check import CheckResult, CheckSeverity
from mcs.text.styled_text import StyledText, bad, build_text, command, good, quiet, verb, wait

# The problems of one check are usually similar, so only the first few are printed.
MAX_PROBLEMS: Final = 5
_MARKS: Final = {
    CheckSeverity.OK: good("✓"),
    CheckSeverity.WARNING: wait("!"),
    CheckSeverity.ERROR: bad("×"),  # noqa: RUF001 (a cross)
}


def format_check_report(results: Sequence[CheckResult]) -> list[StyledText]:
    """Format check results as lines of text, grouped by subject and followed by a summary."""
    lines: list[StyledText] = []
    for subject, group in groupby(results, lambda result: result.subject):
        lines += [
            build_text(verb(subject)),
            *(line for result in group for line in _format_result(result)),
            (),
        ]
    return [*lines, _format_summary(results)]


def check_results_to_json(results: Sequence[CheckResult]) -> list[dict[str, object]]:
    """Convert check results to the objects that `mcs check --json` prints."""
    return [
        {
            "subject": result.subject,
            "check": result.check,
            "level": result.level,
            "title": result.title,
            "problems": result.problems,
        }
        for result in results
    ]


def _format_result(result: CheckResult) -> list[StyledText]:
    lines = [build_text("  ", _MARKS[result.level], " ", result.title)]
    # Show all problems of the platform check, because each concerns a different add-on.
    limit = len(result.problems) if result.check == "platform" else MAX_PROBLEMS
    for problem in result.problems[:limit]:
        # Messages from an API server may contain line breaks.
        text = " ".join(problem.text.split())
        lines += [build_text(f"      {text}"), build_text("      ", command(problem.remedy))]
    if (more := len(result.problems) - limit) > 0:
        lines.append(build_text(quiet(f"      and {more} more")))
    return lines


def _format_summary(results: Sequence[CheckResult]) -> StyledText:
    counts = {level: sum(result.level is level for result in results) for level in CheckSeverity}
    if counts[CheckSeverity.ERROR]:
        return build_text(bad(f"{counts[CheckSeverity.ERROR]} of {len(results)} checks failed"))
    if counts[CheckSeverity.WARNING]:
        warnings = counts[CheckSeverity.WARNING]
        return build_text(
            wait(f"No check failed; {warnings} {'has' if warnings == 1 else 'have'} a warning")
        )
    return build_text(good(f"All {len(results)} checks passed"))
