"""Builds the events that place a pod, or record why it waits."""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.constraints.consent import NO_ACCESS, SourceAccess
from mcs.events.decisions import Excluded, PodDeferred, PodPlaced
from mcs.events.groups import GroupRecovery
from mcs.kubernetes.observations import MAX_USER_LENGTH
from mcs.names import format_placement_id
from mcs.projections.equivalence import VerdictsByCluster, WaitingReasons
from mcs.projections.proxy import Proxy
from mcs.projections.state import State

MAX_DETAIL_LENGTH: Final = 2048
"""The maximum length of the text that is recorded to explain why a cluster is excluded."""


def build_pod_placed(
    proxy: Proxy,
    choice: NodeChoice,
    delegate_name: str,
    victims: tuple[str, ...] = (),
    access: SourceAccess = NO_ACCESS,
    *,
    prefers_node: bool = False,
    avoids: tuple[str, ...] = (),
    claims: tuple[str, ...] = (),
    claim_uids: tuple[str, ...] = (),
    user: str = "",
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
        prefers_node=prefers_node,
        avoids=avoids,
        claims=claims,
        claim_uids=claim_uids,
        user=user,
    )


def get_placement_user(state: State, proxy: Proxy) -> str:
    """Return the user to name in a pod's placement, or "" if the active schema names no users."""
    if not state.features.placement_users:
        return ""
    # Agents limit the length too, but a faulty agent must not make a placement too large.
    return state.backlog.users.get(proxy.uid, "")[:MAX_USER_LENGTH]


def build_pod_deferred(
    proxy: Proxy, waiting: WaitingReasons, class_id: str = "", recovery: GroupRecovery | None = None
) -> PodDeferred:
    """Build the decision that a pod waits for the given reasons."""
    return PodDeferred(
        uid=proxy.uid,
        source=proxy.source,
        namespace=proxy.namespace,
        name=proxy.name,
        reasons=waiting.reasons,
        group=waiting.group,
        equivalence_class=class_id,
        recovery=recovery,
    )


def shorten_details(verdicts: VerdictsByCluster) -> VerdictsByCluster:
    """Return the verdicts with each detail cut to `MAX_DETAIL_LENGTH`.

    A detail can quote a name that a cluster has reported, such as the key of a taint. A faulty
    cluster could otherwise make the deferral of another cluster's pod too large for the log.
    """
    shortened: VerdictsByCluster = {
        cluster: msgspec.structs.replace(verdict, detail=verdict.detail[:MAX_DETAIL_LENGTH])
        for cluster, verdict in verdicts.items()
        if isinstance(verdict, Excluded) and len(verdict.detail) > MAX_DETAIL_LENGTH
    }
    return verdicts | shortened if shortened else verdicts
