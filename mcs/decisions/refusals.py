"""Decides when a pod that a kubelet has rejected for good has no cluster left, and must fail.

An ordinary pod fails as soon as a kubelet rejects it. An elected pod first tries the other
clusters, whose kubelets may be configured differently. The scheduler's verdicts show which clusters
are left, and the source's agent fails the pod when there are none.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from mcs.decisions.node_fit import count_replicas
from mcs.events.decisions import Excluded, Exclusion, Insufficient, Verdict
from mcs.projections.equivalence import VerdictsByCluster
from mcs.projections.prospective_nodes import build_prospective_node
from mcs.projections.proxy import Proxy
from mcs.projections.state import State

# The detail is stored in decisions, so it must not be reworded.
_TOO_SMALL: Final = Excluded(reason=Exclusion.NO_NODES, detail="that are large enough")
_TEMPORARY_EXCLUSIONS: Final = frozenset(
    {
        Exclusion.CLUSTER_LOST,
        Exclusion.AGENT_STOPPED,
        Exclusion.CAPACITY_UNKNOWN,
        Exclusion.NODE_NOT_READY,
        Exclusion.NODE_CORDONED,
    }
)


def exclude_too_small_clusters(
    state: State, proxy: Proxy, verdicts: VerdictsByCluster
) -> VerdictsByCluster:
    """Return the verdicts on a pod, in which a cluster that is too small differs from a full one.

    The distinction needs a look at every node, so it is made only after a permanent rejection.
    """
    if not any(
        backoff.is_permanent and not (cluster == proxy.source and proxy.can_run_locally)
        for cluster, backoff in proxy.backoff.items()
    ):
        return verdicts
    return {
        cluster: _TOO_SMALL
        if isinstance(verdict, Insufficient) and not _has_large_node(state, proxy, cluster)
        else verdict
        for cluster, verdict in verdicts.items()
    }


def _has_large_node(state: State, proxy: Proxy, cluster: str) -> bool:
    """Return whether the pod's requests fit on an empty node that a cluster has or can add."""
    pools = (
        pool.seen for pool in state.inventory.prospects.pools.values() if pool.cluster == cluster
    )
    nodes = (
        *state.inventory.nodes.get(cluster, {}).values(),
        *(build_prospective_node(cluster, pool, "") for pool in pools),
    )
    return any(count_replicas(proxy.requests, node, {})[0] for node in nodes)


def is_any_cluster_left(verdicts: Mapping[str, Verdict], waits_in: str) -> bool:
    """Return whether a cluster may still run a pod that a kubelet has rejected for good.

    Args:
        verdicts: The verdicts of the pod's last deferral.
        waits_in: The pod's source if the pod waits there as an ordinary Pending pod, or else "".
            That cluster is left even after a failed attempt, because its scheduler keeps trying.
    """
    return any(
        not isinstance(verdict, Excluded)
        or verdict.reason in _TEMPORARY_EXCLUSIONS
        or (verdict.reason is Exclusion.BACKOFF and cluster == waits_in)
        for cluster, verdict in verdicts.items()
    )
