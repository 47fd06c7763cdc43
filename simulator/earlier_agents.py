"""Agents of earlier versions."""

from __future__ import annotations

import asyncio

from mcs.agent.context import AgentContext, Controller
from mcs.agent.controllers import CONTROLLERS


def earlier(schema: int) -> tuple[tuple[str, Controller], ...]:
    """The controllers of an agent that publishes events of ``schema``, after its first resync."""

    async def publish(context: AgentContext) -> None:
        await context.observer.complete.wait()
        context.cluster_status.subscribe_schema(lambda _newer: None)
        context.publisher.set_schema(schema)
        await asyncio.Event().wait()

    return (*CONTROLLERS, *((role, publish) for role in ("source", "target")))
