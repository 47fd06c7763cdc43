"""Checks that run before mcs is installed in a cluster."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.install.checks.api_server import API_SERVER_CHECKS, REACHABILITY_CHECK, ApiServerFacts
from mcs.install.checks.check import HealthCheckDefinition, HealthProblem, format_kubectl_command

_MAX_LISTED: Final = 5


class PreflightFacts(ApiServerFacts, frozen=True, kw_only=True):
    """The data that was collected from a cluster before installation.

    Attributes:
        user: The name of the user who installs mcs, as the API server reports it.
        denied: The required permissions that the user lacks, such as `create clusterroles`.
        terminating: The required namespaces that are being deleted.
    """

    user: str = ""
    denied: tuple[str, ...] = ()
    terminating: tuple[str, ...] = ()


def _check_permissions(facts: PreflightFacts) -> Iterator[HealthProblem]:
    if facts.denied:
        more = len(facts.denied) - _MAX_LISTED
        listed = ", ".join(facts.denied[:_MAX_LISTED]) + (f" and {more} more" if more > 0 else "")
        role = ("--clusterrole=cluster-admin", f"--user={facts.user}")
        yield HealthProblem(
            f"{facts.user} may not {listed}; ask an administrator for these permissions",
            format_kubectl_command(
                facts.context, "create", "clusterrolebinding", "mcs-installer", *role
            ),
        )


def _check_namespaces(facts: PreflightFacts) -> Iterator[HealthProblem]:
    for name in facts.terminating:
        yield HealthProblem(
            f"namespace {name} is being deleted, so no objects can be created in it",
            format_kubectl_command(
                facts.context, "wait", "--for=delete", f"namespace/{name}", "--timeout=5m"
            ),
        )


PREFLIGHT_CHECKS: Final[tuple[HealthCheckDefinition[PreflightFacts], ...]] = (
    *API_SERVER_CHECKS,
    HealthCheckDefinition(
        "rights", "you may install mcs", _check_permissions, (REACHABILITY_CHECK.name,)
    ),
    HealthCheckDefinition(
        "namespaces", "the namespaces can be used", _check_namespaces, (REACHABILITY_CHECK.name,)
    ),
)
