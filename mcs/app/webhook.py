"""Builds an agent's admission webhooks: server, certificate and registration."""

from __future__ import annotations

import contextlib
from collections.abc import Awaitable, Callable, Mapping
from typing import NamedTuple
from urllib.parse import urlsplit

import msgspec

from mcs.adapters.http.certificates import CertificateAuthority
from mcs.adapters.http.webhook_server import WebhookServer
from mcs.adapters.process.clock import SystemClock
from mcs.agent.peers.evictions import EvictionReviewer
from mcs.agent.webhook.certificates import CertificateSecret
from mcs.agent.webhook.log_budget import LogBudget
from mcs.agent.webhook.registration import Registration
from mcs.agent.webhook.webhook import WebhookController
from mcs.agent.webhook.workloads import WorkloadReviewer
from mcs.errors import BadSettings
from mcs.kubernetes.admission.hints import hint_review
from mcs.kubernetes.admission.registration import (
    EVICTION_PATH,
    HINTS_PATH,
    PATH,
    RESULTS_PATH,
    WORKLOADS_PATH,
    Service,
    Url,
)
from mcs.kubernetes.admission.result_review import result_review
from mcs.kubernetes.admission.review import review
from mcs.names import Keys
from mcs.ports import Cluster
from mcs.settings import TARGET, AgentSettings


class WebhookSettings(msgspec.Struct, frozen=True, kw_only=True):
    """How API servers reach the webhook (``url``, else ``service`` in the agent's namespace), its
    port, and the Secret with its certificate. ``own_certificate``: this process writes both the
    Secret and the registration. ``log_budget``: bytes that the pods of a namespace may add to the
    log in an hour; 0 for no limit. ``refuse_while_away``: refuse elected pods that may run in this
    cluster while no agent answers.
    """

    url: str = ""
    service: str = "mcs-agent"
    port: int = 9443
    secret: str = "mcs-webhook"  # noqa: S105 (a Secret's name)
    own_certificate: bool = True
    log_budget: int = 0
    refuse_while_away: bool = False


class Admission(NamedTuple):
    """The webhooks of a cluster."""

    evictions: EvictionReviewer
    webhook: WebhookController
    registration: Registration


async def start_webhook(
    stack: contextlib.AsyncExitStack,
    cluster: Cluster,
    settings: AgentSettings,
    webhook: WebhookSettings,
    *,
    away: Callable[[], Awaitable[str]],
    labels: Callable[[], Awaitable[Mapping[str, str]]],
) -> Admission:
    """Start the webhooks' server, and build what registers it. ``away`` returns why new pods would
    wait for mcs, or nothing; ``labels``, those of the cluster. Raises BadSettings.
    """
    keys, budget = Keys(settings.domain), LogBudget(SystemClock(), webhook.log_budget)
    home = _home(settings)

    async def admit(body: bytes) -> tuple[int, bytes]:
        why = "" if webhook.refuse_while_away else await away()
        return review(body, keys, budget.refusal, home=home, labels=await labels(), away=why)

    async def own_result(body: bytes) -> tuple[int, bytes]:
        return result_review(body)

    async def hint(body: bytes) -> tuple[int, bytes]:
        return hint_review(body, keys)

    evictions = EvictionReviewer(settings.cluster, cluster, keys)
    workloads = WorkloadReviewer(settings.cluster, cluster, settings.joined_networks, keys)
    answers = {
        PATH: admit,
        EVICTION_PATH: evictions.answer,
        RESULTS_PATH: own_result,
        WORKLOADS_PATH: workloads.answer,
        HINTS_PATH: hint,
    }
    certificates, registration = webhook_registration(cluster, settings, webhook)
    server = WebhookServer(answers, registration.is_registered, port=webhook.port)
    await stack.enter_async_context(server)
    controller = WebhookController(server, certificates, registration, SystemClock())
    return Admission(evictions, controller, registration)


def webhook_registration(
    cluster: Cluster,
    settings: AgentSettings,
    webhook: WebhookSettings,
    *,
    agents: str = "",
) -> tuple[CertificateSecret, Registration]:
    """The certificate and the registration of the webhooks. ``agents``: the Deployment that serves
    them; none: this process does. Raises BadSettings.
    """
    namespace, clock, writes = settings.lease.namespace, SystemClock(), webhook.own_certificate
    service = Service(namespace=namespace, name=webhook.service)
    at: Url | Service = Url(webhook.url) if webhook.url else service
    hosts = (_host(webhook.url),) if webhook.url else service.hosts
    issuer = CertificateAuthority(hosts) if writes else None
    certificates = CertificateSecret(
        cluster, clock, issuer, namespace=namespace, name=webhook.secret
    )
    registration = Registration(
        cluster,
        Keys(settings.domain),
        clock,
        at=at,
        roles=settings.roles,
        home="" if webhook.refuse_while_away else _home(settings),
        writes=writes,
        agents=(namespace, agents) if agents else None,
    )
    return certificates, registration


def _home(settings: AgentSettings) -> str:
    """The cluster's name, if elected pods may run in it."""
    return settings.cluster if TARGET in settings.roles else ""


def _host(url: str) -> str:
    parts = urlsplit(url)
    if parts.scheme != "https" or not parts.hostname:
        raise BadSettings(
            f"--webhook-url {url!r}: use https://HOST:PORT, as the API server reaches it"
        )
    return parts.hostname
