"""Finds the topology domains of each cluster, and counts the replicas of a workload in them.

A domain is one value of a topology key, such as one region. Nodes in the event log also have the
labels of their cluster, so the same code handles node labels and cluster labels.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from typing import Final, NamedTuple

from mcs.decisions.constraints.constraint import FleetView
from mcs.events.constraints import Constraints, TopologyRule
from mcs.projections.nodes import NodeState, get_label_choices
from mcs.projections.proxy import Proxy
from mcs.projections.state import State

MAX_DOMAINS_PER_CLUSTER: Final = 32
"""The maximum number of values that a topology key may have in one cluster for mcs to apply it.

A key with more values describes racks or single nodes, so mcs leaves it to kube-scheduler.
"""


class Replica(NamedTuple):
    """A pod that runs or is about to run in a cluster.

    Attributes:
        cluster: The cluster of the pod.
        node: The node of the pod, or the booked node until the pod is bound.
        stays: Whether the pod has started or is starting without a problem.
        deleting: Whether the pod is being deleted.
    """

    cluster: str
    node: str
    stays: bool = True
    deleting: bool = False


def locate_replica(state: State, proxy: Proxy) -> Replica | None:
    """Return where a pod runs or is about to run, or None if the pod waits or has ended."""
    deleting = proxy.deleting or proxy.gone
    if proxy.ended:
        return None
    if proxy.local_node:
        return Replica(proxy.source, proxy.local_node, deleting=deleting)
    live = state.ledger.get_live_placement(proxy.uid)
    if live is None or not live.holds_capacity:
        return None
    node = live.current_node
    stays = live.started or (live.should_delegate_run and not live.is_delegate_stuck)
    return Replica(live.target, node, stays, deleting or live.deleting)


class DomainMap:
    """The domains of one topology key in which pods with certain node constraints can run.

    Attributes:
        by_cluster: The domains of each target, on its nodes and in the node pools that can grow.
        unknown: The targets whose domains are not known until they add their first suitable node.
        overlaps: For each cluster, the other clusters that share a domain with it, if one of the
            two has several domains. A kube-scheduler that chooses between domains cannot see the
            pods of the other cluster, so mcs cannot predict the result.
        is_too_fine: Whether a cluster has more than `MAX_DOMAINS_PER_CLUSTER` domains.
    """

    def __init__(self, fleet: FleetView, by_cluster: Sequence[Constraints], key: str) -> None:
        self.by_cluster: dict[str, frozenset[str]] = {}
        self.unknown: set[str] = set()
        growth = fleet.prospective
        for cluster, constraints in zip(fleet.clusters, by_cluster, strict=True):
            real = fleet.scores.list_node_examples(constraints, cluster)
            new = growth.scores.list_node_examples(constraints, cluster) if growth else []
            values = (value for node in (*real, *new) for value in _list_values(node, key))
            self.by_cluster[cluster] = frozenset(values)
            if new and not real and not self.by_cluster[cluster]:
                self.unknown.add(cluster)
        self.is_too_fine = any(len(v) > MAX_DOMAINS_PER_CLUSTER for v in self.by_cluster.values())
        self.overlaps = {} if self.is_too_fine else _find_overlaps(self.by_cluster)

    def get_only_domain(self, cluster: str) -> str | None:
        """Return the domain of a cluster, or None unless the cluster has exactly one domain."""
        domains = self.by_cluster.get(cluster, frozenset())
        return min(domains) if len(domains) == 1 else None


class ReplicaCounts:
    """The number of replicas that count for one topology rule, by domain and by cluster.

    Attributes:
        by_domain: The number of replicas in each occupied domain.
        clusters: The clusters that have replicas.
        settled: The clusters with a replica that has started or is starting without a problem.
        remote_domains: The domains that have replicas outside the source.
    """

    def __init__(self, state: State, source: str, rule: TopologyRule, domains: DomainMap) -> None:
        self.by_domain: Counter[str] = Counter()
        self.clusters: set[str] = set()
        self.settled: set[str] = set()
        self.remote_domains: set[str] = set()
        self._inventory = state.inventory
        self._source, self._rule, self._domains = source, rule, domains

    def add(self, replica: Replica) -> None:
        """Add a replica to the counts of its cluster and its topology domain."""
        # As in Kubernetes, a terminating pod counts for anti-affinity, but not for spreading.
        if replica.deleting and self._rule.kind != "anti-affinity":
            return
        self.clusters.add(replica.cluster)
        if replica.stays:
            self.settled.add(replica.cluster)
        if (domain := self._find_domain(replica)) is not None:
            self.by_domain[domain] += 1
            if replica.cluster != self._source:
                self.remote_domains.add(domain)

    def _find_domain(self, replica: Replica) -> str | None:
        for table in (self._inventory.nodes, self._inventory.prospects.nodes):
            node = table.get(replica.cluster, {}).get(replica.node)
            if node is not None and self._rule.key in node.labels:
                return node.labels[self._rule.key]
        return self._domains.get_only_domain(replica.cluster)


def _list_values(node: NodeState, key: str) -> Iterator[str]:
    """Yield the value of a node's label, or the values that an autoscaler may choose for it."""
    if key in node.labels:
        yield node.labels[key]
    elif (choices := get_label_choices(node)) is not None:
        for each in choices.requirements:
            if (each.key, each.operator) == (key, "In"):
                yield from each.values


def _find_overlaps(by_cluster: dict[str, frozenset[str]]) -> dict[str, set[str]]:
    """Return for each cluster the other clusters that share a topology domain with it.

    A pair of clusters counts only if at least one of the two has several domains.
    """
    by_domain: dict[str, set[str]] = defaultdict(set)
    for cluster, domains in by_cluster.items():
        for domain in domains:
            by_domain[domain].add(cluster)
    overlaps: dict[str, set[str]] = defaultdict(set)
    for cluster, domains in by_cluster.items():
        if len(domains) > 1:
            for other in set().union(*(by_domain[domain] for domain in domains)) - {cluster}:
                overlaps[cluster].add(other)
                overlaps[other].add(cluster)
    return dict(overlaps)
