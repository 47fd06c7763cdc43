"""Finds the clusters that are too small for a pod that a kubelet has permanently rejected.

An ordinary pod fails as soon as a kubelet rejects it. An elected pod first tries the other
clusters, whose kubelets may be configured differently. The scheduler's verdicts show which clusters
are left, and the source's agent fails the pod when there are none (see `lifecycle.local_wait`).
"""

from __future__ import annotations

from typing import Final

from mcs.decisions.capacity.node_fit import count_replicas
from mcs.events.decisions import Excluded, Exclusion, Insufficient
from mcs.projections.equivalence import VerdictsByCluster
from mcs.projections.prospective_nodes import build_prospective_node
from mcs.projections.proxy import Proxy
from mcs.projections.state import State

# The detail is stored in decisions, so it must not be reworded.
TOO_SMALL: Final = Excluded(reason=Exclusion.NO_NODES, detail="that are large enough")


def exclude_too_small_clusters(
    state: State, proxy: Proxy, verdicts: VerdictsByCluster
) -> VerdictsByCluster:
    """Return a pod's verdicts, with clusters whose nodes are all too small marked as excluded.

    This check reads every node, so it runs only after a kubelet has permanently rejected the pod.
    """
    if not any(
        backoff.is_permanent and not (cluster == proxy.source and proxy.can_run_locally)
        for cluster, backoff in proxy.backoff.items()
    ):
        return verdicts
    return {
        cluster: TOO_SMALL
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
