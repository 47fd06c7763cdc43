"""Checks of the way from an API server to the webhook of mcs."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.install.checks.agent import ALIVE, HERE, UNSERVED, in_namespace, logs, manifests
from mcs.install.checks.check import Check, Problem
from mcs.install.checks.cluster_facts import ClusterFacts

_WEEK: Final = 7.0  # days; the certificate is renewed earlier
_LATE: Final = ("deadline exceeded", "timeout")  # in API servers' messages
_FIREWALL: Final = (
    "let API servers connect to the agent's pods, port 9443 (firewall; for private GKE clusters, "
    "docs/installation.md has the command)"
)


def _registered(facts: ClusterFacts) -> Iterator[Problem]:
    if facts.webhook is None:
        yield Problem(
            "no webhook is registered: annotated pods run here, as all others", manifests(facts)
        )
    elif facts.webhook.differs:
        yield Problem(
            "the registration is not that of this version of mcs: some pods may not be elected",
            manifests(facts),
        )


def _trusted(facts: ClusterFacts) -> Iterator[Problem]:
    if facts.webhook is not None and not facts.webhook.trusted:
        yield Problem(
            f"the registration lacks the authority of the webhook's certificate: {UNSERVED}",
            _renew(facts),
        )


def _certificate(facts: ClusterFacts) -> Iterator[Problem]:
    days = facts.webhook.days if facts.webhook is not None else None
    if days is not None and days < _WEEK:
        when = f"expires in {days:.0f} days, and was not renewed" if days > 0 else "has expired"
        yield Problem(f"the webhook's certificate {when}", _renew(facts), warning=days > 0)


def _endpoints(facts: ClusterFacts) -> Iterator[Problem]:
    if facts.webhook is not None and facts.webhook.service and not facts.webhook.endpoints:
        yield Problem(
            f"Service {facts.webhook.service} has no ready pod: {UNSERVED}",
            in_namespace(facts, "rollout", "status", "deployment/mcs-agent"),
        )


def _elects(facts: ClusterFacts) -> Iterator[Problem]:
    if facts.election:
        late = any(word in facts.election for word in _LATE)
        yield Problem(
            f"an elected pod would not be placed: {facts.election}",
            _FIREWALL if late else logs(facts),
        )


def _renew(facts: ClusterFacts) -> str:
    return in_namespace(facts, "rollout", "restart", "deployment/mcs-cert-controller")


_REGISTERED: Final = (*HERE, "webhook")
_SERVED: Final = (*_REGISTERED, *ALIVE)
WEBHOOK: Final[tuple[Check[ClusterFacts], ...]] = (
    Check("webhook", "the webhook is registered", _registered, HERE),
    Check("webhook-authority", "the API server trusts the webhook", _trusted, _REGISTERED),
    Check(
        "webhook-certificate", "the certificate of the webhook is valid", _certificate, _REGISTERED
    ),
    Check("webhook-service", "the Service of the webhook has endpoints", _endpoints, _SERVED),
    Check(
        "election",
        "elected pods become proxies",
        _elects,
        (*_SERVED, "webhook-authority", "webhook-certificate", "webhook-service"),
    ),
)
