"""Tests for the text and JSON output of `mcs check`."""

from mcs.install.checks.check import CheckResult, HealthProblem
from mcs.install.checks.report import check_results_to_json, format_check_report
from mcs.text.styled_text import to_plain_text

FINE = CheckResult(subject="NATS", check="a", title="it answers")
SOON = CheckResult(
    subject="c1",
    check="b",
    title="it lasts",
    problems=(HealthProblem("it\nends", "renew it", True),),
)
BROKEN = CheckResult(
    subject="c1", check="c", title="it runs", problems=(HealthProblem("no", "start"),) * 7
)


def shown(*results):
    return [to_plain_text(line) for line in format_check_report(results)]


def test_check_results_are_grouped_by_the_checked_component():
    assert shown(FINE, SOON) == [
        "NATS",
        "  ✓ it answers",
        "",
        "c1",
        "  ! it lasts",
        "      it ends",
        "      renew it",
        "",
        "No check failed; 1 has a warning",
    ]


def test_a_long_list_of_problems_is_truncated_with_a_count():
    lines = shown(BROKEN)

    assert lines[1] == "  × it runs"  # noqa: RUF001 (a cross)
    assert lines.count("      start") == 5
    assert lines[-3:] == ["      and 2 more", "", "1 of 1 checks failed"]


def test_the_report_ends_with_a_summary_line_if_no_check_failed():
    assert shown(FINE)[-1] == "All 1 checks passed"


def test_the_json_output_includes_the_severity():
    assert [each["level"] for each in check_results_to_json([FINE, SOON, BROKEN])] == [
        "ok",
        "warning",
        "error",
    ]
