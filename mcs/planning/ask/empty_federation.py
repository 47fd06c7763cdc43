"""Finds out which clusters could never run a pod, even if nothing else ran in them.

The scheduler's own code is applied to a copy of the federation that has no pods, back-offs or
outages. The result therefore does not depend on the schema of the event log.
"""

from __future__ import annotations

from collections.abc import Sequence
from itertools import compress
from typing import Final, NamedTuple

import msgspec

from mcs.accelerators import is_accelerator
from mcs.decisions.capacity.node_fit import count_replicas, find_node_exclusion
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.groups.gang_capacity import FreeGangCapacity
from mcs.decisions.groups.gang_scheduling import (
    book_members,
)
from mcs.events.decisions import Excluded, Exclusion, Fits, GroupTooLarge, Insufficient, Verdict
from mcs.events.observations import NodeObserved
from mcs.lifecycle.reason_text import format_verdict
from mcs.projections.equivalence import EquivalenceClass, EquivalenceKey
from mcs.projections.missing_members import (
    list_missing_members,
)
from mcs.projections.nodes import NodeState
from mcs.projections.prospective_nodes import MAX_NODES, build_prospective_node
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.projections.tenancy import get_source_rule
from mcs.quantities import Resources
from mcs.text.cluster_verdicts import ClusterVerdict
from mcs.text.namespace_verdicts import restrict_verdict_to_namespace
from mcs.text.oversized_requests import describe_oversized_request
from mcs.text.styled_text import bad, build_text
from mcs.text.tenancy import describe_closed_pools

_CONDITION_TAINTS: Final = "node.kubernetes.io/"
"""The prefix of the taints that Kubernetes adds while a node is unhealthy or cordoned."""


class PermanentObstacles(NamedTuple):
    """The reasons why clusters could never run a pod.

    Attributes:
        verdicts: The reason for each such cluster.
        could_ever_run: Whether at least one cluster could run the pod.
        oversized_group: The size of the pod's group if only the group is too large, or else 0.
    """

    verdicts: dict[str, ClusterVerdict]
    could_ever_run: bool
    oversized_group: int = 0


def assume_healthy(node: NodeState) -> NodeState:
    """Return the node as it is while it is ready and not cordoned."""
    taints = tuple(each for each in node.taints if not each.key.startswith(_CONDITION_TAINTS))
    return msgspec.structs.replace(node, ready=True, cordoned=False, taints=taints)


def set_node(state: State, node: NodeState) -> None:
    """Add a node to a state, or replace the node that has the same name."""
    event = msgspec.convert(node, NodeObserved, from_attributes=True)
    state.inventory.observe_node(node.cluster, event, node.resync)


class EmptyFederation:
    """A copy of the federation without pods, in which every node and cluster is healthy."""

    def __init__(
        self, state: State, source: str, largest_group: int, *, own_namespace_only: bool = False
    ) -> None:
        """Copy the nodes and node pools, for groups of up to `largest_group` pods from `source`.

        With `own_namespace_only`, the verdicts on a pod reveal nothing about other namespaces.
        """
        self._own_namespace_only = own_namespace_only
        self._state, self._empty = state, State()
        self._obstacles: dict[object, PermanentObstacles] = {}
        empty = self._empty
        empty.policy, empty.schema, empty.objects = state.policy, state.schema, state.objects
        empty.membership.restore(
            [
                msgspec.structs.replace(each, lost=False, left=False, cordoned=False, cordons={})
                for each in state.membership.members.values()
            ]
        )
        for nodes in state.inventory.nodes.values():
            for node in nodes.values():
                set_node(empty, assume_healthy(node))
        for pool in state.inventory.prospects.pools.values():
            empty.inventory.prospects.observe(pool.cluster, pool.seen, 0)
            if not get_source_rule(state, pool.cluster, source).allows_scale_up(pool.seen.name):
                continue
            # The state has at most `MAX_NODES` prospective nodes for each pool. A large group can
            # need more, so add further nodes up to the pool's limit.
            hidden = min(pool.seen.limit - pool.seen.nodes, largest_group) - MAX_NODES
            for number in range(hidden):
                name = f"{pool.seen.name} {number}"
                set_node(empty, build_prospective_node(pool.cluster, pool.seen, name))

    def find_obstacles(self, proxy: Proxy) -> PermanentObstacles:
        """Return the clusters that could never run a waiting pod together with its group."""
        classes: dict[EquivalenceKey, EquivalenceClass] = {}
        own, backlog = self._find_class(proxy, classes), self._state.backlog
        key = (own.key, proxy.group_key)
        if key not in self._obstacles:
            group, spread = [], False
            if proxy.group is not None:
                missing = list_missing_members(self._state, proxy.group_key)
                group = [self._find_class(backlog.proxies[uid], classes) for uid in missing]
                spread = backlog.queue.groups[proxy.group_key].may_span_clusters
            self._obstacles[key] = self._evaluate(proxy, own, group, spread=spread)
        return self._obstacles[key]

    def _find_class(
        self, proxy: Proxy, classes: dict[EquivalenceKey, EquivalenceClass]
    ) -> EquivalenceClass:
        """Return the equivalence class that a pod would have without any earlier failures."""
        key = self._state.backlog.queue.compute_equivalence_class(proxy).key
        key = msgspec.structs.replace(key, blocked=(), tried=(), group="")
        if key not in classes:
            classes[key] = EquivalenceClass(key, proxy.requests, proxy.constraints)
        return classes[key]

    def _evaluate(
        self,
        proxy: Proxy,
        own: EquivalenceClass,
        group: Sequence[EquivalenceClass],
        *,
        spread: bool,
    ) -> PermanentObstacles:
        evaluator = Evaluator(self._empty)
        verdicts, targets = evaluator.get_verdicts(own), set(evaluator.clusters)
        if self._own_namespace_only:
            verdicts = {
                name: restrict_verdict_to_namespace(each) for name, each in verdicts.items()
            }
        unknown = {
            name
            for name, verdict in verdicts.items()
            if verdict == Excluded(reason=Exclusion.CAPACITY_UNKNOWN)
        }
        rows, suitable = {}, []
        adapted = {name: evaluator.adapt_proxy(proxy, own, name) for name in verdicts}
        capacity, allowed = (
            FreeGangCapacity(evaluator, grows=True),
            set(compress(evaluator.clusters, evaluator.get_open_flags(own))),
        )
        for name in sorted(verdicts.keys() - unknown):
            if name not in allowed:
                rows[name] = _build_row(adapted[name], name, verdicts[name])
            elif capacity.count_replicas(own, name) <= 0:
                rows[name] = self._explain_pod(adapted[name], name, verdicts[name])
            elif key := self._find_missing_topology_key(own, name):
                excluded = Excluded(reason=Exclusion.POD_TOPOLOGY, detail=key)
                rows[name] = _build_row(adapted[name], name, excluded)
            else:
                suitable.append(name)
        too_small = []
        if len(group) > 1 and spread:
            too_small = [] if self._fits(group, set(), spread=True) else suitable
        elif len(group) > 1:
            too_small = [name for name in suitable if not self._fits(group, targets - {name})]
        rows |= {
            name: self._explain_group(adapted[name], own, name, len(group)) for name in too_small
        }
        could_ever_run = bool(unknown) or len(too_small) < len(suitable)
        is_oversized = bool(too_small) and not could_ever_run
        return PermanentObstacles(rows, could_ever_run, len(group) if is_oversized else 0)

    def _fits(
        self, classes: Sequence[EquivalenceClass], excluded: set[str], *, spread: bool = False
    ) -> bool:
        # Use a new evaluator, so that the bookings of earlier attempts do not count.
        evaluator = Evaluator(self._empty)
        capacity = FreeGangCapacity(evaluator, grows=True)
        return book_members(evaluator, classes, excluded, capacity, spread=spread) is not None

    def _find_missing_topology_key(self, pods: EquivalenceClass, cluster: str) -> str:
        """Return a topology key that the pods require but that no node in a cluster has, or ""."""
        if self._empty.inventory.prospects.nodes.get(cluster):
            # The log does not have all labels of the nodes that an autoscaler would add.
            return ""
        nodes = self._empty.inventory.nodes.get(cluster, {}).values()
        keys = (
            rule.key
            for rule in pods.constraints.topology
            if rule.kind != "anti-affinity" and not rule.weight
        )
        return next((key for key in keys if not any(key in node.labels for node in nodes)), "")

    def _explain_group(
        self, pod: Proxy, pods: EquivalenceClass, cluster: str, size: int
    ) -> ClusterVerdict:
        evaluator = Evaluator(self._empty)
        count = FreeGangCapacity(evaluator, grows=True).count_replicas(pods, cluster)
        others = evaluator.count_allowed(pods, ignored=evaluator.limits)
        count = min(count, int(others[evaluator.clusters.index(cluster)]))
        allowed, resource = evaluator.limits.count_replicas(pod.source, cluster, pod.requests)
        if allowed < min(count, size):
            verdict = Insufficient(resource=resource, source_limit=True)
            return _build_row(pod, cluster, verdict, f": the limit allows {allowed} such pods")
        if count >= size and (excluded := self._check_storage_limit(pod, cluster)):
            return _build_row(pod, cluster, excluded)
        detail = f": even when empty, it fits {count} such pod{'s' * (count != 1)}"
        words = build_text(bad(f"too small for the group of {size} pods"), detail * (count < size))
        return ClusterVerdict(
            cluster=cluster, verdict=GroupTooLarge(), adapted=pod, score=0, words=words
        )

    def _check_storage_limit(self, pod: Proxy, cluster: str) -> Excluded | None:
        """Return the verdict if the claims of a pod's group exceed a cluster's limit together."""
        evaluator = Evaluator(self._state)
        verdicts = evaluator.add_group_verdicts(pod, dict.fromkeys(evaluator.clusters, Fits()))
        verdict = verdicts.get(cluster)
        return verdict if isinstance(verdict, Excluded) else None

    def _explain_pod(self, pod: Proxy, cluster: str, verdict: Verdict) -> ClusterVerdict:
        """Explain why an adapted pod fits on none of the nodes that a cluster has or can add."""
        empty = self._empty
        rule = get_source_rule(empty, cluster, pod.source)
        new_nodes = [
            build_prospective_node(cluster, pool.seen, f"a new node in pool {name}")
            for (owner, name), pool in empty.inventory.prospects.pools.items()
            if owner == cluster and rule.allows_scale_up(name)
        ]
        nodes = [*empty.inventory.nodes.get(cluster, {}).values(), *new_nodes]
        exclusions = [(node, find_node_exclusion(pod.constraints, node)) for node in nodes]
        eligible = [node for node, exclusion in exclusions if exclusion is None]
        large = [why for node, why in exclusions if count_replicas(pod.requests, node, {})[0]]
        closed_pools = describe_closed_pools(empty, pod, cluster, verdict)
        if not eligible or None in large:
            return _build_row(pod, cluster, verdict, closed_pools)
        resource = _find_exceeded_resource(pod.requests, eligible)
        addable = [node for node in eligible if node in new_nodes]
        words = build_text(
            describe_oversized_request(empty, pod, cluster, resource, addable),
            f"; large enough nodes are excluded: {format_verdict(large[0])}"
            if large and large[0]
            else "",
            closed_pools,
        )
        verdict = Insufficient(resource=resource, exceeds_nodes=True)
        return ClusterVerdict(cluster=cluster, verdict=verdict, adapted=pod, score=0, words=words)


def _find_exceeded_resource(requests: Resources, nodes: Sequence[NodeState]) -> str:
    """Return a resource for which the request is too large for these nodes.

    A resource that the nodes do not have at all takes precedence.
    """
    largest = {name: max(node.allocatable.get(name, 0) for node in nodes) for name in requests}
    return min(
        (name for name in requests if requests[name] > largest[name]),
        key=lambda name: (largest[name] > 0, not is_accelerator(name), name),
        # Each request fits on some node, but no node is large enough for all requests together.
        default=count_replicas(requests, nodes[0], {})[1],
    )


def _build_row(pod: Proxy, cluster: str, verdict: Verdict, detail: str = "") -> ClusterVerdict:
    words = build_text(bad(format_verdict(verdict, cluster, pod.source)), detail)
    return ClusterVerdict(cluster=cluster, verdict=verdict, adapted=pod, score=0, words=words)
