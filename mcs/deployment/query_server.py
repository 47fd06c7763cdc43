"""The objects that run the query server next to the scheduler."""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.deployment.protection import (
    build_network_policy,
)
from mcs.deployment.workloads import DeploymentSettings, build_deployment, build_service_account
from mcs.kubernetes.json_data import Json

QUERY_SERVER_APP: Final = "mcs-query-server"


def build_query_server_objects(scheduler: DeploymentSettings) -> list[Json]:
    """Build the objects that run the query server, with the NATS credentials of the scheduler.

    The Deployment always has one replica. With more replicas, NATS would deliver every query to all
    of them, and each replica would compute the same answer.
    """
    settings = msgspec.structs.replace(scheduler, replicas=1)
    return [
        build_service_account(settings.namespace, QUERY_SERVER_APP),
        build_deployment(QUERY_SERVER_APP, settings, "query-server", {}, None),
        build_network_policy(QUERY_SERVER_APP, settings),
    ]
