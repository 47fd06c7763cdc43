"""Checks whether an administrator has switched mcs off in a cluster."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from mcs.install.checks.agent import NEEDS_INSTALLATION
from mcs.install.checks.check import HealthCheckDefinition, HealthProblem, format_shell_command
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.settings import LeaseSettings


def format_switch_command(position: str, contexts: Sequence[str], namespace: str) -> str:
    """Return the command `mcs cluster on` or `mcs cluster off` for some contexts."""
    option = () if namespace == LeaseSettings().namespace else ("--namespace", namespace)
    return format_shell_command("mcs", "cluster", position, *contexts, *option)


def _check_switch(facts: ClusterFacts) -> Iterator[HealthProblem]:
    if facts.is_switched_off:
        yield HealthProblem(
            "mcs is switched off, so it places no pods from or in this cluster",
            format_switch_command("on", [facts.kubectl_context], facts.namespace),
        )


SWITCH_CHECK: Final = HealthCheckDefinition(
    "switched-on", "mcs is switched on", _check_switch, NEEDS_INSTALLATION
)
