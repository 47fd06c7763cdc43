"""Builds and runs ``mcs cert-controller``."""

from __future__ import annotations

import contextlib

from prometheus_client import CollectorRegistry

from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.process.clock import SystemClock
from mcs.agent.webhook.webhook import WebhookController
from mcs.app.process import ProcessSettings, serve_metrics
from mcs.app.webhook import WebhookSettings, webhook_registration
from mcs.deployment.rights import AGENT
from mcs.settings import AgentSettings


async def run_cert_controller(
    settings: AgentSettings,
    webhook: WebhookSettings,
    process: ProcessSettings,
    *,
    kubeconfig: str = "",
    context: str = "",
) -> None:
    """Keep the certificate and the registration of the agents' webhooks until cancelled.

    Raises:
        BadSettings: no connection is possible.
    """
    async with contextlib.AsyncExitStack() as stack:
        cluster = await connect(kubeconfig, context)
        stack.push_async_callback(cluster.close)
        certificates, registration = webhook_registration(cluster, settings, webhook, agents=AGENT)
        controller = WebhookController(None, certificates, registration, SystemClock())
        await serve_metrics(stack, process, CollectorRegistry(), registration.missing)
        await controller.run()
