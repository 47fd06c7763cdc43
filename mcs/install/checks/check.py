"""The types for checks and their results, and the function that runs a list of checks."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable, Sequence
from enum import StrEnum
from typing import Final, Generic, NamedTuple, TypeVar

import msgspec

# The type of the collected data that a check examines, such as `ClusterFacts`.
F_contra = TypeVar("F_contra", contravariant=True)
_MAX_LISTED: Final = 5


class CheckSeverity(StrEnum):
    """The severity of a check result."""

    OK = "ok"
    WARNING = "warning"
    ERROR = "error"


class HealthProblem(msgspec.Struct, frozen=True):
    """A problem that a check has found.

    Attributes:
        text: A description of the problem, in one sentence.
        remedy: The command or step that resolves the problem.
        warning: Whether the problem is only a warning. Pods still run in that case, although
            possibly not all of them, or not for much longer.
    """

    text: str
    remedy: str
    warning: bool = False


class HealthCheckDefinition(NamedTuple, Generic[F_contra]):
    """The definition of one health check.

    Attributes:
        name: The id of the check, which is part of the JSON output.
        title: A statement that is true if the check passes.
        find: A function that yields the problems in the collected facts.
        after: The names of prerequisite checks. If any of them finds a problem or is skipped, this
            check is skipped, because it would only report a consequence of that problem.
    """

    name: str
    title: str
    find: Callable[[F_contra], Iterable[HealthProblem]]
    after: tuple[str, ...] = ()


class CheckResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of running one check.

    Attributes:
        subject: The component that was checked, such as NATS or a cluster.
        check: The name of the check.
    """

    subject: str
    check: str
    title: str
    problems: tuple[HealthProblem, ...] = ()

    @property
    def level(self) -> CheckSeverity:
        """The severity of the worst problem, or `OK` if the check passed."""
        if not self.problems:
            return CheckSeverity.OK
        return (
            CheckSeverity.WARNING
            if all(each.warning for each in self.problems)
            else CheckSeverity.ERROR
        )


def run_checks(
    checks: Sequence[HealthCheckDefinition[F_contra]], facts: F_contra, subject: str
) -> tuple[CheckResult, ...]:
    """Run checks in order, and skip any check that depends on a check that did not pass."""
    not_passed: set[str] = set()
    results = []
    for check in checks:
        if not not_passed.isdisjoint(check.after):
            not_passed.add(check.name)
            continue
        problems = tuple(check.find(facts))
        if problems:
            not_passed.add(check.name)
        results.append(
            CheckResult(subject=subject, check=check.name, title=check.title, problems=problems)
        )
    return tuple(results)


def format_short_list(names: Sequence[str]) -> str:
    """Join the first few names with commas, and summarize the rest, as in "and 4 more"."""
    more = len(names) - _MAX_LISTED
    return ", ".join(names[:_MAX_LISTED]) + (f" and {more} more" if more > 0 else "")


def format_shell_command(*words: str) -> str:
    """Join words into a shell command that is safe to copy and paste.

    The words are quoted because they may contain names that other users have chosen.
    """
    return shlex.join(words)


def format_kubectl_command(context: str, *words: str) -> str:
    """Return a kubectl command for a context, or for the current context if it is empty."""
    return format_shell_command("kubectl", *(["--context", context] if context else []), *words)


def format_context_placeholder(cluster: str) -> str:
    """Return placeholder text to use in suggested commands when a cluster's context is unknown.

    A suggested command without `--context` would act on the current cluster, which is the wrong
    one.
    """
    return f"CONTEXT-OF-{cluster or 'CLUSTER'}"
