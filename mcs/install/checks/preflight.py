"""Checks that run before mcs is installed in a cluster."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.install.checks.api_server import API_SERVER_CHECKS, REACHABILITY_CHECK, ApiServerFacts
from mcs.install.checks.check import (
    HealthCheckDefinition,
    HealthProblem,
    format_kubectl_command,
    format_short_list,
)
from mcs.install.checks.cluster_facts import RefusedObject
from mcs.install.checks.platform_facts import PlatformFacts
from mcs.install.checks.platforms import find_platform_problems


class PreflightFacts(ApiServerFacts, frozen=True, kw_only=True):
    """The data that was collected from a cluster before installation.

    Attributes:
        user: The name of the user who installs mcs, as the API server reports it.
        denied: The required permissions that the user lacks, such as `create clusterroles`.
        terminating: The required namespaces that are being deleted.
        refused_objects: The objects that the API server rejected in a dry run.
    """

    user: str = ""
    denied: tuple[str, ...] = ()
    terminating: tuple[str, ...] = ()
    platform_facts: PlatformFacts = PlatformFacts()
    refused_objects: tuple[RefusedObject, ...] = ()


def _check_permissions(facts: PreflightFacts) -> Iterator[HealthProblem]:
    if facts.denied:
        listed = format_short_list(facts.denied)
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


def _check_dry_runs(facts: PreflightFacts) -> Iterator[HealthProblem]:
    for refusal in facts.refused_objects:
        yield HealthProblem(
            f"a dry run of {refusal.subject} failed: {' '.join(refusal.message.split())}",
            "if this cluster forbids admission policies for nodes, use --target-only"
            if refusal.subject.startswith("ValidatingAdmissionPolicy ")
            else "exempt mcs and its namespaces from the policy that the message names",
            warning=not refusal.is_certain,
        )
    # Platform warnings normally appear after the installation. Show them now, because they may
    # explain the refusals.
    if facts.refused_objects:
        yield from find_platform_problems(facts.platform_facts)


PREFLIGHT_CHECKS: Final[tuple[HealthCheckDefinition[PreflightFacts], ...]] = (
    *API_SERVER_CHECKS,
    HealthCheckDefinition(
        "rights", "you may install mcs", _check_permissions, (REACHABILITY_CHECK.name,)
    ),
    HealthCheckDefinition(
        "namespaces", "the namespaces can be used", _check_namespaces, (REACHABILITY_CHECK.name,)
    ),
    HealthCheckDefinition(
        "dry-runs",
        "admission policies accept the objects of mcs",
        _check_dry_runs,
        ("kubernetes-version", "rights", "namespaces"),
    ),
)
