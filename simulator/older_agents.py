"""Emulation of agents from older versions of mcs, for testing upgrades."""

from __future__ import annotations

import asyncio

from mcs.agent.context import AgentContext, Controller
from mcs.agent.controllers import CONTROLLERS


def create_older_controllers(schema: int) -> tuple[tuple[str, Controller], ...]:
    """Return the controllers of an agent that uses an older schema after its first resync."""

    async def publish(context: AgentContext) -> None:
        await context.observer.complete.wait()
        # Replace the agent's own subscriber, which would switch to the schema of the scheduler.
        context.cluster_status.subscribe_to_schema_version(lambda _newer: None)
        context.publisher.set_schema_version(schema)
        await asyncio.Event().wait()

    return (*CONTROLLERS, *((role, publish) for role in ("source", "target")))
