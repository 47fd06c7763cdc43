"""Tests of the lists of tests, and of how the results of a conformance run are judged."""

from pathlib import Path

import pytest

from tools.conformance import results
from tools.conformance.results import Attempt, Verdict


def attempt(name, *, passed, nodes=("remote",)):
    return Attempt(name, Path(f"{name}.log"), passed=passed, message="it broke", nodes=set(nodes))


def test_every_known_failure_is_one_of_the_tests():
    assert results.read_known_failures().keys() <= set(results.read_tests())


def test_every_test_has_its_own_log_file():
    names = results.read_tests()

    assert len({results.format_log_name(name, 1) for name in names}) == len(names)


@pytest.mark.parametrize(
    ("name", "outcomes", "verdict"),
    [
        ("new", [True], Verdict.PASSED),
        ("new", [False, True], Verdict.PASSED_ON_RETRY),
        ("new", [False, False], Verdict.FAILED),
        ("known", [False], Verdict.KNOWN_FAILURE),
        ("known", [True], Verdict.PASSED),
    ],
)
def test_a_verdict_depends_on_the_attempts_and_the_known_failures(name, outcomes, verdict):
    attempts = [attempt(name, passed=passed) for passed in outcomes]

    assert results.judge(attempts, {"known"}) is verdict


def test_focus_and_skip_select_tests():
    assert results.select_tests(["a b", "a c", "d"], "a", "") == ["a b", "a c"]
    assert results.select_tests(["a b", "a c", "d"], "", "b|d") == ["a c"]


def test_the_summary_counts_retries_separately_and_names_the_tests_that_need_attention():
    attempts = {
        "good": [attempt("good", passed=True, nodes=())],
        "flaky": [attempt("flaky", passed=False), attempt("flaky", passed=True)],
        "fixed": [attempt("fixed", passed=True)],
        "known": [attempt("known", passed=False)],
        "new": [attempt("new", passed=False)],
    }

    assert results.format_summary(attempts, {"known", "fixed"}, "remote").splitlines() == [
        *("passed on retry: flaky", "    it broke", "    flaky.log"),
        *("FAILED: new", "    it broke", "    new.log"),
        "passed, so remove it from known_failures.toml: fixed",
        "",
        "3 of 5 tests passed.",
        "    2 passed on the first attempt",
        "    1 passed on a retry",
        "    1 failed for a known reason",
        "    1 failed unexpectedly",
        "In 1 of the tests that passed, no pod was bound to the node remote.",
    ]
