"""Setup and startup of the `mcs agent` process."""

from __future__ import annotations

import asyncio
import contextlib
import functools
from collections.abc import Callable, Coroutine, Sequence
from typing import Any, Final

import msgspec
from prometheus_client import CollectorRegistry

from mcs.adapters.http.node_server import TcpNodeServers
from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.nats.event_log import JetStream
from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.lifecycle import freeze_gc
from mcs.adapters.process.metrics import (
    instrument_api_client,
    instrument_event_log,
    register_controller_metrics,
)
from mcs.adapters.process.sealing import HpkeEncryption
from mcs.agent.agent import Agent
from mcs.agent.cluster_properties import read_cluster_property_labels
from mcs.agent.controllers import CONTROLLERS, grant_namespace_access
from mcs.agent.leader_election import LeaderElector
from mcs.agent.virtual_nodes.certificate_renewer import NodeCertificateRenewer
from mcs.agent.wait_reasons import describe_wait_reasons
from mcs.app.availability import SchedulerAvailability
from mcs.app.log_source import LogSource, register_certificate_metric, wait_for_log
from mcs.app.process import (
    ProcessSettings,
    describe_connection_problem,
    generate_id,
    serve_metrics,
)
from mcs.app.webhook import AdmissionWebhooks, WebhookSettings, start_webhook
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.nodes.serving_certificates import NO_SIGNER
from mcs.names import Keys
from mcs.ports import Cluster
from mcs.runtime.counters import COUNTERS
from mcs.runtime.workqueue import QUEUES
from mcs.settings import SOURCE, AgentSettings

# The agent waits this long for NATS, and then starts its webhooks without a connection. A healthy
# NATS server responds sooner.
_NATS_WAIT_S: Final = 3.0
_NOT_CONNECTED: Final = "not connected to NATS yet"


async def run_agent(
    source: LogSource,
    settings: AgentSettings,
    webhook: WebhookSettings,
    process: ProcessSettings,
    *,
    servers: TcpNodeServers | None = None,
    kubeconfig: str = "",
    context: str = "",
) -> None:
    """Run an agent until it is cancelled. It waits for NATS if NATS is unavailable.

    Kubernetes sends webhook requests only to ready agents. The webhook for elected pods works
    without NATS, but a new agent that has never reached NATS must not replace a working agent. An
    agent therefore becomes ready without NATS only if no other agent is the leader.

    Args:
        source: The address of NATS and the credentials.
        settings: The settings of the agent.
        webhook: The settings of the admission webhooks.
        process: The logging and metrics settings.
        servers: The servers through which API servers reach virtual nodes, for `kubectl logs` and
            `kubectl exec`.
        kubeconfig: The path of the kubeconfig. The default is the same as for kubectl.
        context: The kubeconfig context. The default is the current context.

    Raises:
        BadSettings: The settings do not allow connecting to NATS or the API server.
        LogLost: The log has lost events.
    """
    registry = CollectorRegistry()
    admission: AdmissionWebhooks | None = None
    agent: Agent | None = None
    connections: list[JetStream] = []
    vacant = asyncio.Event()

    def get_unready_reason() -> str:
        if admission is None:
            return "the webhook has not started yet"
        if not connections and (SOURCE not in settings.roles or not vacant.is_set()):
            return _NOT_CONNECTED
        return admission.registration.get_unready_reason()

    def describe_placements() -> Json:
        nats_problem = describe_connection_problem(connections) if connections else _NOT_CONNECTED
        context = agent.context if agent else None
        return describe_wait_reasons(context, get_unready_reason() or nats_problem)

    async with contextlib.AsyncExitStack() as stack:
        register_certificate_metric(source, registry)
        await serve_metrics(
            *(stack, process, registry, get_unready_reason),
            connections=connections,
            waiting=describe_placements,
        )
        api_client = await connect(kubeconfig, context)
        stack.push_async_callback(api_client.close)
        cluster = instrument_api_client(api_client, registry)
        labels = _start_reading_labels(stack, cluster, settings)
        check_availability = SchedulerAvailability(connections).get_unavailable_reason
        admission = await start_webhook(
            stack, cluster, settings, webhook, check_availability=check_availability, labels=labels
        )
        waiting = functools.partial(_wait_for_vacancy, cluster, settings, vacant)
        connecting = wait_for_log(stack, source, f"mcs agent {settings.cluster}")
        log = await _serve_while_connecting([admission.webhook.run, waiting], connecting)
        connections.append(log)
        admission.evictions.requests = log
        # Bulk data, such as `kubectl logs` output and the answers to queries, uses a second NATS
        # connection, so that it cannot delay the event log.
        name = f"mcs agent {settings.cluster} streams"
        connections.append(await wait_for_log(stack, source, name))
        admission.queries.requests = connections[-1]
        settings = msgspec.structs.replace(
            settings, labels=await labels(), falls_back=not webhook.refuse_while_away
        )
        agent = _build_agent(settings, cluster, connections, admission, registry, servers=servers)
        await _run_until_cancelled(agent)


def _start_reading_labels(
    stack: contextlib.AsyncExitStack, cluster: Cluster, settings: AgentSettings
) -> Callable[[], Coroutine[Any, Any, dict[str, str]]]:
    """Start reading the cluster's labels in the background, and return an async getter for them.

    The labels are read in the background, so that a slow API server does not delay the start of the
    webhooks.
    """
    reading = asyncio.create_task(read_cluster_property_labels(cluster, SystemClock()))
    stack.callback(reading.cancel)

    async def labels() -> dict[str, str]:
        return await asyncio.shield(reading) | settings.all_labels

    return labels


async def _wait_for_vacancy(
    cluster: Cluster, settings: AgentSettings, vacant: asyncio.Event
) -> None:
    """Set the `vacant` event as soon as no other agent holds this cluster's leader Lease.

    In that case, an agent without NATS is better than no agent at all.
    """
    keys, identity = Keys(settings.domain), f"{settings.cluster}-{generate_id()}"
    lease = LeaderElector(cluster, SystemClock(), keys, settings.lease, identity)
    try:
        await lease.acquire()
        vacant.set()
    finally:
        await lease.release()


async def _serve_while_connecting(
    serve: Sequence[Callable[[], Coroutine[Any, Any, None]]],
    connecting: Coroutine[Any, Any, JetStream],
) -> JetStream:
    """Wait for the connection to NATS, and run the `serve` tasks meanwhile if it is slow.

    The tasks do not start immediately, because the agent should first check in the log that it is
    running in the intended cluster. They are cancelled once the log is available.
    """
    connect_task = asyncio.create_task(connecting)
    try:
        await asyncio.wait({connect_task}, timeout=_NATS_WAIT_S)
        serving = [] if connect_task.done() else [asyncio.create_task(start()) for start in serve]
        try:
            return await connect_task
        finally:
            for task in serving:
                task.cancel()
            await asyncio.gather(*serving, return_exceptions=True)
    finally:
        connect_task.cancel()


def _build_agent(
    settings: AgentSettings,
    cluster: Cluster,
    connections: Sequence[JetStream],
    admission: AdmissionWebhooks,
    registry: CollectorRegistry,
    *,
    servers: TcpNodeServers | None,
) -> Agent:
    clock = SystemClock()
    log, streams = connections
    register_controller_metrics(COUNTERS, QUEUES, registry)
    always = [admission.webhook.run]
    certificate = servers.renewable_certificate if servers else None
    signer = settings.node_certificate_signer
    if certificate and SOURCE in settings.roles and signer != NO_SIGNER:
        always.append(NodeCertificateRenewer(cluster, clock, certificate, signer).run)
    return Agent(
        settings,
        cluster=cluster,
        log=instrument_event_log(log, clock, registry),
        requests=log,
        streams=streams,
        servers=servers,
        sealing=HpkeEncryption(),
        clock=clock,
        draw_id=generate_id,
        controllers=[(settings.roles[0], grant_namespace_access), *CONTROLLERS],
        always=always,
    )


async def _run_until_cancelled(agent: Agent) -> None:
    """Run the agent, and let it leave the federation gracefully when this task is cancelled."""
    freeze_gc()
    running = asyncio.create_task(agent.run())
    try:
        await asyncio.shield(running)
    except asyncio.CancelledError:
        agent.stop()
        await running
