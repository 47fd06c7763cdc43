"""The check that the source's NetworkPolicies let the relay connect to the open Services."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Final

from mcs.install.checks.agent import NEEDS_INSTALLATION
from mcs.install.checks.check import (
    HealthCheckDefinition,
    HealthProblem,
    format_kubectl_command,
    format_shell_command,
)
from mcs.install.checks.cluster_facts import ClusterFacts


def _check_relay_access(facts: ClusterFacts) -> Iterator[HealthProblem]:
    apply = format_kubectl_command(facts.kubectl_context, "apply", "-f", "-")
    for (namespace, name), policy in sorted(facts.missing_relay_policies.items()):
        yield HealthProblem(
            f"Service {namespace}/{name} is open to other clusters, but the NetworkPolicies of its "
            "pods do not allow connections from the relay",
            f"{format_shell_command('echo', json.dumps(policy))} | {apply}",
            warning=True,
        )


RELAY_ACCESS_CHECK: Final[HealthCheckDefinition[ClusterFacts]] = HealthCheckDefinition(
    "relay-access",
    "NetworkPolicies let the relay reach open Services",
    _check_relay_access,
    NEEDS_INSTALLATION,
)
