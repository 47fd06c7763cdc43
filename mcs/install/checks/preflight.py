"""Checks of a cluster before mcs is installed there."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.install.checks.api_server import ANSWERS, API_SERVER, ApiServerFacts
from mcs.install.checks.check import Check, Problem, kubectl

_SHOWN: Final = 5


class PreflightFacts(ApiServerFacts, frozen=True, kw_only=True):
    """``denied``: what ``user`` may not do there, such as ``create clusterroles``.
    ``terminating``: needed namespaces that are being deleted.
    """

    user: str = ""
    denied: tuple[str, ...] = ()
    terminating: tuple[str, ...] = ()


def _rights(facts: PreflightFacts) -> Iterator[Problem]:
    if facts.denied:
        more = len(facts.denied) - _SHOWN
        listed = ", ".join(facts.denied[:_SHOWN]) + (f" and {more} more" if more > 0 else "")
        role = ("--clusterrole=cluster-admin", f"--user={facts.user}")
        yield Problem(
            f"{facts.user} may not {listed}; an administrator has to allow it",
            kubectl(facts.context, "create", "clusterrolebinding", "mcs-installer", *role),
        )


def _namespaces(facts: PreflightFacts) -> Iterator[Problem]:
    for name in facts.terminating:
        yield Problem(
            f"namespace {name} is being deleted, and takes no new objects",
            kubectl(facts.context, "wait", "--for=delete", f"namespace/{name}", "--timeout=5m"),
        )


PREFLIGHT: Final[tuple[Check[PreflightFacts], ...]] = (
    *API_SERVER,
    Check("rights", "you may install mcs", _rights, (ANSWERS.name,)),
    Check("namespaces", "the namespaces can be used", _namespaces, (ANSWERS.name,)),
)
