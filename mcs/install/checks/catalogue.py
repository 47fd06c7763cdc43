"""The list of all checks that `mcs check` runs, in the order of its output."""

from __future__ import annotations

from typing import Any, Final

from mcs.install.checks.agent import AGENT_CHECKS, CONTEXT_CHECK
from mcs.install.checks.api_server import API_SERVER_CHECKS
from mcs.install.checks.check import HealthCheckDefinition
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.install.checks.federation import FEDERATION_CHECKS
from mcs.install.checks.nats import NATS_CHECKS
from mcs.install.checks.off_switch import SWITCH_CHECK
from mcs.install.checks.placement import PLACEMENT_CHECKS
from mcs.install.checks.platforms import PLATFORM_CHECKS
from mcs.install.checks.relay_access import DELEGATE_ACCESS_CHECK, RELAY_ACCESS_CHECK
from mcs.install.checks.tenancy import TENANCY_CHECK
from mcs.install.checks.webhook import WEBHOOK_CHECKS

CLUSTER_CHECKS: Final[tuple[HealthCheckDefinition[ClusterFacts], ...]] = (
    *API_SERVER_CHECKS,
    *AGENT_CHECKS,
    SWITCH_CHECK,
    *WEBHOOK_CHECKS,
    *PLACEMENT_CHECKS,
    RELAY_ACCESS_CHECK,
    DELEGATE_ACCESS_CHECK,
    TENANCY_CHECK,
    *PLATFORM_CHECKS,
)

_AFTER_INSTALL: Final = (
    *("api-server", "node-certificates", "kubelet", "pods-accepted", "relay-access"),
    *("delegate-access", "platform", "dry-runs"),
)
AFTER_INSTALL_CHECKS: Final = tuple(each for each in CLUSTER_CHECKS if each.name in _AFTER_INSTALL)
"""The checks whose problems `mcs install` shows as warnings."""

ALL_CHECKS: Final[tuple[HealthCheckDefinition[Any], ...]] = (
    *NATS_CHECKS,
    *FEDERATION_CHECKS,
    CONTEXT_CHECK,
    *CLUSTER_CHECKS,
)
