"""Emulation of agents from older versions of mcs, for testing upgrades."""

from __future__ import annotations

import asyncio
from typing import Any, Final, cast

from mcs.agent.context import AgentContext, Controller
from mcs.agent.controllers import CONTROLLERS
from mcs.errors import Forbidden
from mcs.kubernetes.volumes.kinds import VOLUMES
from mcs.ports import Cluster
from mcs.testing.interception import Call, CallInterceptor

LAST_SCHEMA_WITHOUT_VOLUMES: Final = 14


def limit_permissions(cluster: Cluster, schema: int) -> Cluster:
    """Deny an older agent access to volumes, so that it reports no claims and no classes."""
    is_limited = 0 < schema <= LAST_SCHEMA_WITHOUT_VOLUMES
    return cast(Cluster, _ClusterWithoutVolumes(cluster)) if is_limited else cluster


class _ClusterWithoutVolumes(CallInterceptor):
    async def intercept(self, call: Call) -> Any:
        """Refuse a request for PersistentVolumes, and forward any other request."""
        if VOLUMES in call.arguments:
            raise Forbidden("persistentvolumes is forbidden", code=403)
        return await call.proceed()


def create_older_controllers(schema: int) -> tuple[tuple[str, Controller], ...]:
    """Return the controllers of an agent that uses an older schema after its first resync."""

    async def publish(context: AgentContext) -> None:
        await context.observer.complete.wait()
        # Replace the agent's own subscriber, which would switch to the schema of the scheduler.
        context.cluster_status.subscribe_to_schema_version(lambda _newer: None)
        context.publisher.set_schema_version(schema)
        await asyncio.Event().wait()

    return (*CONTROLLERS, *((role, publish) for role in ("source", "target")))
