"""The list of tests, the known failures, and the results of a run."""

import hashlib
import re
import tomllib
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from enum import StrEnum
from pathlib import Path

_FOLDER = Path(__file__).parent


class Verdict(StrEnum):
    """The result of all attempts of one test."""

    PASSED = "passed"
    PASSED_ON_RETRY = "passed on retry"
    KNOWN_FAILURE = "known failure"
    FAILED = "FAILED"


@dataclass
class Attempt:
    """One run of one test.

    Attributes:
        name: The full name of the test.
        log: The file with the output of the test.
        passed: Whether the test passed. A test that skips itself has not passed.
        message: The reason why the test did not pass.
        duration_s: How long the test took.
        namespaces: The namespaces that the test created.
        nodes: The nodes to which its pods were bound.
    """

    name: str
    log: Path
    passed: bool = False
    message: str = ""
    duration_s: float = 0.0
    namespaces: list[str] = field(default_factory=list)
    nodes: set[str] = field(default_factory=set)


def read_tests() -> list[str]:
    """Return the full names of all tests."""
    return (_FOLDER / "tests.txt").read_text().splitlines()


def read_known_failures() -> dict[str, str]:
    """Return the cause of each known failure, by the full name of the test."""
    causes = tomllib.loads((_FOLDER / "known_failures.toml").read_text())["cause"]
    return {name: cause["title"] for cause in causes for name in cause["tests"]}


def select_tests(names: Iterable[str], focus: str, skip: str) -> list[str]:
    """Return the names that match the regular expression `focus` and do not match `skip`."""
    return [n for n in names if re.search(focus, n) and not (skip and re.search(skip, n))]


def format_log_name(test: str, attempt_number: int) -> str:
    """Return a short and unique file name for the log of an attempt."""
    words = re.findall(r"\w+", re.sub(r"\[[^]]*]", "", test).lower())
    digest = hashlib.sha256(test.encode()).hexdigest()[:6]
    return f"{'-'.join(words)[:90]}-{digest}.{attempt_number}.log"


def judge(attempts: Sequence[Attempt], known_failures: Collection[str]) -> Verdict:
    """Return the verdict for the attempts of one test."""
    if attempts[-1].passed:
        return Verdict.PASSED if len(attempts) == 1 else Verdict.PASSED_ON_RETRY
    return Verdict.KNOWN_FAILURE if attempts[-1].name in known_failures else Verdict.FAILED


def format_table(results: Mapping[str, Sequence[Attempt]], known_failures: Collection[str]) -> str:
    """Return a table with tab-separated columns and one row for each test."""
    rows = [("test", "verdict", "seconds", "nodes", "log")]
    for name, attempts in sorted(results.items()):
        last, verdict = attempts[-1], judge(attempts, known_failures)
        nodes = ",".join(sorted(last.nodes))
        rows.append((name, verdict, f"{last.duration_s:.0f}", nodes, last.log.name))
    return "".join("\t".join(row) + "\n" for row in rows)


def format_summary(
    results: Mapping[str, Sequence[Attempt]], known_failures: Collection[str], expected_node: str
) -> str:
    """Return the tests that need attention, followed by the figures of the run.

    Args:
        results: The attempts of each test.
        known_failures: The names of the tests that are expected to fail.
        expected_node: The node to which the pods of the tests should be bound.
    """
    by_verdict: dict[Verdict, list[Sequence[Attempt]]] = {verdict: [] for verdict in Verdict}
    for _, attempts in sorted(results.items()):
        by_verdict[judge(attempts, known_failures)].append(attempts)
    lines = []
    for verdict in (Verdict.PASSED_ON_RETRY, Verdict.FAILED):
        for first, *_ in by_verdict[verdict]:
            reason = " ".join(first.message.split())[:300]
            lines += [f"{verdict}: {first.name}", f"    {reason}", f"    {first.log}"]
    passed = [attempts[-1] for attempts in results.values() if attempts[-1].passed]
    lines += [
        f"passed, so remove it from known_failures.toml: {attempt.name}"
        for attempt in passed
        if attempt.name in known_failures
    ]
    counts = {
        "passed on the first attempt": len(by_verdict[Verdict.PASSED]),
        "passed on a retry": len(by_verdict[Verdict.PASSED_ON_RETRY]),
        "failed for a known reason": len(by_verdict[Verdict.KNOWN_FAILURE]),
        "failed unexpectedly": len(by_verdict[Verdict.FAILED]),
    }
    unbound = sum(expected_node not in attempt.nodes for attempt in passed)
    return "\n".join(
        [
            *lines,
            f"\n{len(passed)} of {len(results)} tests passed.",
            *(f"{count:5} {text}" for text, count in counts.items()),
            f"In {unbound} of the tests that passed, no pod was bound to the node {expected_node}.",
        ]
    )
