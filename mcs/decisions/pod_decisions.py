"""Builds the events that place or defer a pod."""

from __future__ import annotations

from mcs.decisions.capacity.selection import NodeChoice
from mcs.decisions.consent_filter import NO_ACCESS, SourceAccess
from mcs.events.decisions import PodDeferred, PodPlaced
from mcs.names import format_placement_id
from mcs.projections.equivalence import WaitingReasons
from mcs.projections.proxy import Proxy


def build_pod_placed(
    proxy: Proxy,
    choice: NodeChoice,
    delegate_name: str,
    victims: tuple[str, ...] = (),
    access: SourceAccess = NO_ACCESS,
) -> PodPlaced:
    """Build the decision to run a pod as the delegate `delegate_name`, preempting any `victims`."""
    return PodPlaced(
        placement=format_placement_id(proxy.uid, proxy.attempts + 1),
        uid=proxy.uid,
        source=proxy.source,
        target=choice.target,
        namespace=proxy.namespace,
        name=proxy.name,
        delegate=delegate_name,
        digest=proxy.digest,
        node=choice.node,
        requests=proxy.requests,
        victims=victims,
        uses_source_services=access.services,
        uses_source_identity=access.identity,
    )


def build_pod_deferred(proxy: Proxy, waiting: WaitingReasons) -> PodDeferred:
    """Build the decision that a pod waits for the given reasons."""
    return PodDeferred(
        uid=proxy.uid,
        source=proxy.source,
        namespace=proxy.namespace,
        name=proxy.name,
        reasons=waiting.reasons,
        group=waiting.group,
    )
