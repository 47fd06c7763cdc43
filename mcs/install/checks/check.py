"""A check, what it finds, and how a list of checks is run."""

from __future__ import annotations

import shlex
from collections.abc import Callable, Iterable, Sequence
from enum import StrEnum
from typing import Generic, NamedTuple, TypeVar

import msgspec

F_contra = TypeVar("F_contra", contravariant=True)  # what was read


class Level(StrEnum):
    """How bad a result is."""

    OK = "ok"
    WARNING = "warning"
    ERROR = "error"


class Problem(msgspec.Struct, frozen=True):
    """What is wrong, in one sentence, and the command or step that resolves it. A ``warning``:
    pods still run, though not all of them, or not for long.
    """

    text: str
    remedy: str
    warning: bool = False


class Check(NamedTuple, Generic[F_contra]):
    """One check. ``title`` is true if ``find`` gives no problem. A problem of a check in ``after``
    would cause one here, so this check is then left out.
    """

    name: str
    title: str
    find: Callable[[F_contra], Iterable[Problem]]
    after: tuple[str, ...] = ()


class CheckResult(msgspec.Struct, frozen=True, kw_only=True):
    """The result of a check. ``subject``: what was checked, such as a cluster."""

    subject: str
    check: str
    title: str
    problems: tuple[Problem, ...] = ()

    @property
    def level(self) -> Level:
        """That of the worst problem."""
        if not self.problems:
            return Level.OK
        return Level.WARNING if all(each.warning for each in self.problems) else Level.ERROR


def run_checks(
    checks: Sequence[Check[F_contra]], facts: F_contra, subject: str
) -> tuple[CheckResult, ...]:
    """The results of ``checks``, in their order, without those that an earlier problem explains."""
    unsound: set[str] = set()
    results = []
    for check in checks:
        if not unsound.isdisjoint(check.after):
            unsound.add(check.name)
            continue
        problems = tuple(check.find(facts))
        if problems:
            unsound.add(check.name)
        results.append(
            CheckResult(subject=subject, check=check.name, title=check.title, problems=problems)
        )
    return tuple(results)


def command(*words: str) -> str:
    """A command to type, quoted: names in it are chosen by others."""
    return shlex.join(words)


def kubectl(context: str, *words: str) -> str:
    """A kubectl command for a cluster; without ``context``, for the current one."""
    return command("kubectl", *(["--context", context] if context else []), *words)


def missing_context(cluster: str) -> str:
    """In place of a context that the kubeconfig lacks: without one, kubectl would ask the current
    cluster.
    """
    return f"CONTEXT-OF-{cluster or 'CLUSTER'}"
