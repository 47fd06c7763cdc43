"""All checks of ``mcs check``, in the order of its output."""

from __future__ import annotations

from typing import Any, Final

from mcs.install.checks.agent import AGENT, REACHED
from mcs.install.checks.api_server import API_SERVER
from mcs.install.checks.check import Check
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.install.checks.federation import FEDERATION
from mcs.install.checks.nats import NATS
from mcs.install.checks.placement import PLACEMENT
from mcs.install.checks.webhook import WEBHOOK

CLUSTER: Final[tuple[Check[ClusterFacts], ...]] = (*API_SERVER, *AGENT, *WEBHOOK, *PLACEMENT)

CATALOGUE: Final[tuple[Check[Any], ...]] = (*NATS, *FEDERATION, REACHED, *CLUSTER)
