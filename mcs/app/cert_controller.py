"""Setup and startup of the `mcs cert-controller` process."""

from __future__ import annotations

import contextlib

from prometheus_client import CollectorRegistry

from mcs.adapters.http.node_certificate import parse_requested_address
from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.process.clock import SystemClock
from mcs.agent.virtual_nodes.certificate_approver import NodeCertificateApprover
from mcs.agent.webhook.webhook import WebhookController
from mcs.app.process import ProcessSettings, serve_metrics
from mcs.app.webhook import WebhookSettings, build_webhook_registration
from mcs.deployment.permissions import AGENT_APP
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.settings import SOURCE, AgentSettings


async def run_cert_controller(
    settings: AgentSettings,
    webhook: WebhookSettings,
    process: ProcessSettings,
    *,
    kubeconfig: str = "",
    context: str = "",
) -> None:
    """Maintain the webhooks, and review the agents' certificate requests, until cancelled.

    Raises:
        BadSettings: The settings do not allow connecting to the API server.
    """
    clock = SystemClock()
    async with contextlib.AsyncExitStack() as stack:
        cluster = await connect(kubeconfig, context)
        stack.push_async_callback(cluster.close)
        certificates, registration = build_webhook_registration(
            cluster, settings, webhook, agents=AGENT_APP
        )
        get_unready_reason = registration.get_unready_reason if webhook.own_certificate else str
        await serve_metrics(stack, process, CollectorRegistry(), get_unready_reason)
        async with EndlessTaskGroup() as tasks:
            if webhook.own_certificate:
                tasks.create_task(WebhookController(None, certificates, registration, clock).run())
            if SOURCE in settings.roles:
                approver = NodeCertificateApprover(
                    cluster,
                    clock,
                    parse_requested_address,
                    namespace=settings.lease.namespace,
                    account=AGENT_APP,
                )
                tasks.create_task(approver.run())
