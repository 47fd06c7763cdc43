"""Builds and runs ``mcs agent``."""

from __future__ import annotations

import asyncio
import contextlib
import functools
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Final

import msgspec
from prometheus_client import CollectorRegistry

from mcs.adapters.http.node_server import NodeServers
from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.nats.event_log import JetStream
from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.lifecycle import freeze_gc
from mcs.adapters.process.metrics import (
    instrument_cluster,
    instrument_log,
    register_controller_metrics,
)
from mcs.adapters.process.sealing import HpkeSealing
from mcs.agent.agent import Agent
from mcs.agent.cluster_properties import read_properties
from mcs.agent.controllers import CONTROLLERS, open_namespaces
from mcs.agent.leader_election import LeaderElector
from mcs.agent.waiting import what_waits
from mcs.app.availability import Availability
from mcs.app.log_source import LogSource, meter_certificate, wait_for_log
from mcs.app.process import (
    ProcessSettings,
    lacking,
    new_id,
    serve_metrics,
)
from mcs.app.webhook import Admission, WebhookSettings, start_webhook
from mcs.kubernetes.json_data import Json
from mcs.names import Keys
from mcs.ports import Cluster
from mcs.runtime.counters import COUNTERS
from mcs.runtime.workqueue import QUEUES
from mcs.settings import SOURCE, AgentSettings

_SEARCH_S: Final = 3.0  # NATS mostly answers sooner


async def run_agent(
    source: LogSource,
    settings: AgentSettings,
    webhook: WebhookSettings,
    process: ProcessSettings,
    *,
    servers: NodeServers | None = None,
    kubeconfig: str = "",
    context: str = "",
) -> None:
    """Run an agent until it is cancelled; it waits for NATS. ``servers``: where API servers reach
    the virtual nodes, for ``kubectl logs`` and ``exec``.

    Raises:
        BadSettings: no connection is possible.
        LogLost: the log lost events.
    """
    registry = CollectorRegistry()
    admission: Admission | None = None
    agent: Agent | None = None
    connections: list[JetStream] = []
    vacant = asyncio.Event()

    def missing() -> str:
        # Kubernetes calls the webhooks of ready agents only. That for elected pods needs no NATS,
        # but a new agent that never reached it must not replace one that works.
        if admission is None:
            return "the webhook has not started yet"
        if not connections and (SOURCE not in settings.roles or not vacant.is_set()):
            return "NATS does not answer yet"
        return admission.registration.missing()

    def placements() -> Json:
        away = "" if connections else "NATS does not answer yet"
        context = agent.context if agent else None
        return what_waits(context, missing() or away or lacking(connections))

    async with contextlib.AsyncExitStack() as stack:
        meter_certificate(source, registry)
        await serve_metrics(
            *(stack, process, registry, missing),
            connections=connections,
            waiting=placements,
        )
        access = await connect(kubeconfig, context)
        stack.push_async_callback(access.close)
        cluster = instrument_cluster(access, registry)
        labels = _read_labels(stack, cluster, settings)
        away = Availability(connections).missing
        admission = await start_webhook(stack, cluster, settings, webhook, away=away, labels=labels)
        waiting = functools.partial(_wait_for_vacancy, cluster, settings, vacant)
        finding = wait_for_log(stack, source, f"mcs agent {settings.cluster}")
        log = await _meanwhile([admission.webhook.run, waiting], finding)
        connections.append(log)
        admission.evictions.requests = log
        name = f"mcs agent {settings.cluster} streams"
        connections.append(await wait_for_log(stack, source, name))
        settings = msgspec.structs.replace(settings, labels=await labels())
        agent = _agent(settings, cluster, connections, admission, registry, servers=servers)
        await _run(agent)


def _read_labels(
    stack: contextlib.AsyncExitStack, cluster: Cluster, settings: AgentSettings
) -> Callable[[], Coroutine[Any, Any, dict[str, str]]]:
    """What waits for the cluster's labels and returns them. They are read meanwhile, so that a slow
    API server does not delay the webhook.
    """
    reading = asyncio.create_task(read_properties(cluster, SystemClock()))
    stack.callback(reading.cancel)

    async def labels() -> dict[str, str]:
        return await asyncio.shield(reading) | settings.all_labels

    return labels


async def _wait_for_vacancy(
    cluster: Cluster, settings: AgentSettings, vacant: asyncio.Event
) -> None:
    """Set ``vacant`` once no agent leads this cluster: one without NATS is better than none."""
    keys, identity = Keys(settings.domain), f"{settings.cluster}-{new_id()}"
    lease = LeaderElector(cluster, SystemClock(), keys, settings.lease, identity)
    try:
        await lease.acquire()
        vacant.set()
    finally:
        await lease.release()


async def _meanwhile(
    serve: Sequence[Callable[[], Coroutine[Any, Any, None]]],
    finding: Coroutine[Any, Any, JetStream],
) -> JetStream:
    """Find the log; if that takes long, ``serve`` until it is found.

    Not at once: the agent first checks in the log whether this is the cluster that it is meant for.
    """
    search = asyncio.create_task(finding)
    try:
        await asyncio.wait({search}, timeout=_SEARCH_S)
        serving = [] if search.done() else [asyncio.create_task(each()) for each in serve]
        try:
            return await search
        finally:
            for task in serving:
                task.cancel()
            await asyncio.gather(*serving, return_exceptions=True)
    finally:
        search.cancel()


def _agent(
    settings: AgentSettings,
    cluster: Cluster,
    connections: Sequence[JetStream],
    admission: Admission,
    registry: CollectorRegistry,
    *,
    servers: NodeServers | None,
) -> Agent:
    clock = SystemClock()
    log, streams = connections
    register_controller_metrics(COUNTERS, QUEUES, registry)
    return Agent(
        settings,
        cluster=cluster,
        log=instrument_log(log, clock, registry),
        requests=log,
        streams=streams,
        servers=servers,
        sealing=HpkeSealing(),
        clock=clock,
        draw_id=new_id,
        controllers=[(settings.roles[0], open_namespaces), *CONTROLLERS],
        always=[admission.webhook.run],
    )


async def _run(agent: Agent) -> None:
    """Run the agent; when this is cancelled, it leaves the federation in good order."""
    freeze_gc()
    running = asyncio.create_task(agent.run())
    try:
        await asyncio.shield(running)
    except asyncio.CancelledError:
        agent.stop()
        await running
