"""Setup and startup of the `mcs cert-controller` process."""

from __future__ import annotations

import contextlib

from prometheus_client import CollectorRegistry

from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.process.clock import SystemClock
from mcs.agent.webhook.webhook import WebhookController
from mcs.app.process import ProcessSettings, serve_metrics
from mcs.app.webhook import WebhookSettings, build_webhook_registration
from mcs.deployment.permissions import AGENT_APP
from mcs.settings import AgentSettings


async def run_cert_controller(
    settings: AgentSettings,
    webhook: WebhookSettings,
    process: ProcessSettings,
    *,
    kubeconfig: str = "",
    context: str = "",
) -> None:
    """Keep the webhook certificate and the webhook configurations up to date until cancelled.

    Raises:
        BadSettings: The settings do not allow connecting to the API server.
    """
    async with contextlib.AsyncExitStack() as stack:
        cluster = await connect(kubeconfig, context)
        stack.push_async_callback(cluster.close)
        certificates, registration = build_webhook_registration(
            cluster, settings, webhook, agents=AGENT_APP
        )
        controller = WebhookController(None, certificates, registration, SystemClock())
        await serve_metrics(stack, process, CollectorRegistry(), registration.get_unready_reason)
        await controller.run()
