"""The output of ``mcs check``: a line for each check, and below it what is wrong."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import groupby
from typing import Final

from mcs.install.checks.check import CheckResult, Level
from mcs.text.styled_text import StyledText, bad, build_text, command, good, quiet, verb, wait

MAX_PROBLEMS: Final = 5  # of one check; most are alike
_MARKS: Final = {Level.OK: good("✓"), Level.WARNING: wait("!"), Level.ERROR: bad("×")}  # noqa: RUF001 (a cross)


def check_report(results: Sequence[CheckResult]) -> list[StyledText]:
    """The lines of the report."""
    lines: list[StyledText] = []
    for subject, group in groupby(results, lambda each: each.subject):
        lines += [build_text(verb(subject)), *(line for each in group for line in _lines(each)), ()]
    return [*lines, _summary(results)]


def check_json(results: Sequence[CheckResult]) -> list[dict[str, object]]:
    """The results as data."""
    return [
        {
            "subject": each.subject,
            "check": each.check,
            "level": each.level,
            "title": each.title,
            "problems": each.problems,
        }
        for each in results
    ]


def _lines(result: CheckResult) -> list[StyledText]:
    lines = [build_text("  ", _MARKS[result.level], " ", result.title)]
    for problem in result.problems[:MAX_PROBLEMS]:
        text = " ".join(problem.text.split())  # an API server's message may have lines
        lines += [build_text(f"      {text}"), build_text("      ", command(problem.remedy))]
    if (more := len(result.problems) - MAX_PROBLEMS) > 0:
        lines.append(build_text(quiet(f"      and {more} more")))
    return lines


def _summary(results: Sequence[CheckResult]) -> StyledText:
    counts = {level: sum(each.level is level for each in results) for level in Level}
    if counts[Level.ERROR]:
        return build_text(bad(f"{counts[Level.ERROR]} of {len(results)} checks failed"))
    if counts[Level.WARNING]:
        found = counts[Level.WARNING]
        return build_text(
            wait(f"No check failed; {found} {'has' if found == 1 else 'have'} a warning")
        )
    return build_text(good(f"All {len(results)} checks passed"))
