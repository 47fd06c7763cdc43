"""Tests that checks run in order and are skipped if a prerequisite fails."""

from mcs.install.checks.check import (
    CheckSeverity,
    HealthCheckDefinition,
    HealthProblem,
    format_kubectl_command,
    run_checks,
)


def found(*problems):
    return lambda _facts: problems


BROKEN = HealthProblem("it is broken", "mend it")
UNTIDY = HealthProblem("it is untidy", "tidy up", warning=True)


def test_a_check_without_a_problem_is_ok():
    (result,) = run_checks([HealthCheckDefinition("a", "a works", found())], None, "c1")

    assert (result.subject, result.check, result.title) == ("c1", "a", "a works")
    assert result.level is CheckSeverity.OK


def test_a_check_result_has_the_severity_of_its_worst_problem():
    both, mild = run_checks(
        [
            HealthCheckDefinition("a", "", found(UNTIDY, BROKEN)),
            HealthCheckDefinition("b", "", found(UNTIDY)),
        ],
        None,
        "",
    )

    assert (both.level, mild.level) == (CheckSeverity.ERROR, CheckSeverity.WARNING)


def test_a_check_is_skipped_if_a_prerequisite_failed():
    checks = [
        HealthCheckDefinition("a", "", found(BROKEN)),
        HealthCheckDefinition("b", "", found(BROKEN), after=("a",)),
        HealthCheckDefinition("c", "", found(BROKEN), after=("b",)),
        HealthCheckDefinition("d", "", found()),
    ]

    assert [result.check for result in run_checks(checks, None, "")] == ["a", "d"]


def test_names_in_suggested_commands_are_shell_quoted():
    assert (
        format_kubectl_command("a; reboot", "get", "$(id)")
        == "kubectl --context 'a; reboot' get '$(id)'"
    )
    assert format_kubectl_command("", "get", "pods") == "kubectl get pods"
