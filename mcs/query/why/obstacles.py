"""Finds the main reason why a pod is Pending (its obstacle), and what its owner can do about it.

The texts describe only the pod, its gang, clusters and nodes. They never name or count other pods.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.decisions.capacity.node_fit import count_replicas, find_node_exclusion
from mcs.decisions.capacity.scale_up import may_scale_up
from mcs.decisions.groups.group_states import GATHERING, GroupView, classify_group
from mcs.events.decisions import (
    Excluded,
    Exclusion,
    GroupTooLarge,
    Verdict,
)
from mcs.kubernetes.volumes.sizes import format_size
from mcs.planning.ask.empty_federation import EmptyFederation, PermanentObstacles, assume_healthy
from mcs.planning.ask.mistakes import (
    RELAX_TOPOLOGY,
    describe_refusal,
    find_mistake,
    list_possible_nodes,
)
from mcs.projections.nodes import NodeState
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.projections.tenancy import get_source_rule
from mcs.projections.volumes import list_following_claims
from mcs.query.status.stuck_pods import get_unreachable_reason
from mcs.query.why.answer import ClusterAnswer, ClusterResult, Obstacle
from mcs.query.why.cluster_results import ClassifiedVerdict, classify_clusters, sort_clusters
from mcs.query.why.containers import advise_on_failure
from mcs.query.why.groups import GroupDiagnosis
from mcs.query.why.shortage import (
    describe_shortage,
    is_passed_by_smaller_pods,
    suggest_smaller_request,
)
from mcs.text.amounts import format_duration
from mcs.text.cluster_verdicts import ClusterVerdict
from mcs.text.styled_text import to_plain_text

RUN_CHECK: Final = "Ask an administrator to run `mcs check`."
_DECLARE_POOL: Final = (
    "If an autoscaler could add the nodes, ask an administrator to declare its node pool in the "
    "value agent.nodePools of `mcs install`."
)
_UNCORDON: Final = "Ask an administrator when the cluster or its nodes will be uncordoned."
_REPAIR_NODES: Final = "Ask an administrator to repair or uncordon the nodes."
_ADVICE: Final = {
    Exclusion.TAINT: "Add a toleration for the taint.",
    Exclusion.NODE_SELECTOR: "Correct the pod's nodeSelector.",
    Exclusion.NODE_AFFINITY: "Correct the pod's node affinity.",
    Exclusion.POD_TOPOLOGY: RELAX_TOPOLOGY,
    Exclusion.CLUSTER_LOST: RUN_CHECK,
    Exclusion.AGENT_STOPPED: RUN_CHECK,
    Exclusion.CAPACITY_UNKNOWN: RUN_CHECK,
    Exclusion.CLUSTER_CORDONED: _UNCORDON,
    Exclusion.VIRTUAL_NODE_CORDONED: _UNCORDON,
    Exclusion.NODE_CORDONED: _UNCORDON,
    Exclusion.NODE_NOT_READY: _REPAIR_NODES,
    Exclusion.BACKOFF: "Fix the cause of the last failure, if it lies in the pod.",
}
"""Advice for each exclusion reason whose message does not already say what to do."""
_RESULTS_WITH_MATCHING_NODES: Final = (
    ClusterResult.FITS,
    ClusterResult.RESERVED,
    ClusterResult.FULL,
)


class PendingPodDiagnosis:
    """The analysis of the clusters' verdicts on one waiting pod."""

    def __init__(
        self,
        state: State,
        proxy: Proxy,
        rows: Sequence[ClusterVerdict],
        *,
        own_namespace_only: bool,
    ) -> None:
        self._state, self._proxy = state, proxy
        self._members = state.backlog.queue.groups.get(proxy.group_key) if proxy.group else None
        self._gang_size = self._members.size if self._members else 1
        self._clusters = classify_clusters(state, proxy, rows)
        self._permanent = PermanentObstacles({}, could_ever_run=True)
        # Check whether the pod could run if all clusters were empty. This check copies the state,
        # which is slow. Skip it for a pod without a gang if some cluster is already known to have a
        # node on which the pod would fit.
        if rows and (
            self._gang_size > 1 or self._clusters[0].result not in _RESULTS_WITH_MATCHING_NODES
        ):
            empty = EmptyFederation(
                state, proxy.source, self._gang_size, own_namespace_only=own_namespace_only
            )
            # A group of size 1, such as an inferred group, lets its pods start one by one. Remove
            # the group, so that the check does not require all its pods to fit at once.
            pod = msgspec.structs.replace(proxy, group=None) if self._gang_size == 1 else proxy
            self._permanent = empty.find_obstacles(pod)
            self._clusters = sort_clusters([self._refine(each) for each in self._clusters])

    def list_clusters(self) -> tuple[ClusterAnswer, ...]:
        """Return each cluster's verdict, starting with the cluster closest to running the pod."""
        return tuple(each.to_answer() for each in self._clusters)

    def find_obstacle(self) -> Obstacle:
        """Return the main reason why the pod is Pending, with advice for the pod's owner."""
        group = GroupDiagnosis(self._state, self._proxy)
        obstacle = self._check_pod_and_source()
        if obstacle is None and (recovery := group.explain_restart()):
            return recovery
        if obstacle is None and not self._permanent.could_ever_run:
            obstacle = (
                group.explain_outdated_member()
                or group.explain_scattered_claims()
                or self._explain_storage_limit()
                or self._explain_permanent_obstacle()
            )
        obstacle = obstacle or group.explain_wait() or self._explain_temporary_obstacle()
        obstacle = group.add_next_step(obstacle)
        pin = "" if self._find_volume_cluster() else self._proxy.pinned_to
        if pin and obstacle.advice and any(each.is_pod_tied_elsewhere for each in self._clusters):
            unpin = f"Remove the clustername annotation, which allows only the cluster {pin}."
            # The log does not distinguish the annotation from a binding to the virtual node.
            if self._proxy.attempts:
                unpin += " If the pod has no such annotation, delete it and create it again."
            return obstacle._replace(advice=(*obstacle.advice, unpin))
        return obstacle

    def _find_volume_cluster(self) -> str:
        """Return the target that has a volume of the pod, or ""."""
        claims = list_following_claims(self._state, self._proxy).values()
        return max((claim.cluster for claim in claims), default="")

    def _refine(self, cluster: ClassifiedVerdict) -> ClassifiedVerdict:
        """Reclassify a cluster as Excluded or TooSmall if it could not run the pod even when empty.

        Reporting a lack of free capacity for such a cluster would wrongly suggest that waiting
        helps.
        """
        permanent = self._permanent.verdicts.get(cluster.name)
        if permanent is None or isinstance(cluster.row.verdict, Excluded):
            return cluster
        is_excluded = isinstance(permanent.verdict, Excluded) or (
            not isinstance(permanent.verdict, GroupTooLarge) and self._list_large_nodes(cluster)
        )
        result = ClusterResult.EXCLUDED if is_excluded else ClusterResult.TOO_SMALL
        return ClassifiedVerdict(cluster.row, result, to_plain_text(permanent.words))

    def _check_pod_and_source(self) -> Obstacle | None:
        proxy = self._proxy
        if proxy.problem:
            advice = "Correct the pod, and create it again."
            return Obstacle(f"No cluster can run it: {proxy.problem}.", (advice,))
        source = self._state.membership.members.get(proxy.source)
        if source is not None and source.heartbeat.switched_off:
            summary = f"mcs is switched off in its source cluster {proxy.source}."
            return Obstacle(summary, ("Ask an administrator to run `mcs cluster on CONTEXT`.",))
        reason = get_unreachable_reason(source)
        if reason:
            summary = f"mcs cannot reach its source cluster {proxy.source} ({reason})."
            return Obstacle(summary, (RUN_CHECK,))
        if not self._clusters:
            return Obstacle("No target cluster has joined the federation.", (RUN_CHECK,))
        return None

    def _explain_storage_limit(self) -> Obstacle | None:
        """Explain that a cluster with large enough nodes has no room for the new claims."""
        source = self._proxy.source
        for cluster in self._clusters:
            name, verdict = cluster.name, cluster.row.verdict
            is_over = isinstance(verdict, Excluded) and verdict.reason is Exclusion.STORAGE_LIMIT
            if is_over and self._list_large_nodes(cluster):
                limit = get_source_rule(self._state, name, source).storage_limit or 0
                free = max(limit - self._state.objects.guests.sizes[source, name], 0)
                sizes = f"{format_size(limit)}, of which {format_size(free)} is free"
                return Obstacle(
                    f"In {name}, it is {cluster.text}.",
                    details=(f"The storage limit of {name} for {source} is {sizes}.",),
                )
        return None

    def _explain_permanent_obstacle(self) -> Obstacle:
        """Explain why a pod would not start even if all clusters were empty and healthy."""
        if size := self._permanent.oversized_group:
            return Obstacle(
                f"It can never start as requested: its group of {size} pods would not fit even if "
                "the clusters were empty.",
                ("Use fewer or smaller pods, or ask an administrator to add nodes.", _DECLARE_POOL),
            )
        rows = [self._permanent.verdicts.get(each.name, each.row) for each in self._clusters]
        if mistake := find_mistake(self._state, self._proxy, rows):
            return Obstacle(*mistake)
        allowed = [each for each in self._clusters if not each.is_pod_tied_elsewhere]
        large_enough = [each for each in allowed if self._list_large_nodes(each)]
        cluster = (large_enough or allowed or self._clusters)[0]
        permanent = self._permanent.verdicts.get(cluster.name, cluster.row)
        exclusions = (
            find_node_exclusion(cluster.row.adapted.constraints, assume_healthy(node))
            for node in self._list_large_nodes(cluster)
        )
        cause = permanent.verdict
        if not isinstance(cause, Excluded):
            cause = next(filter(None, exclusions), cause)
        return Obstacle(describe_refusal(permanent), _get_advice(cause))

    def _explain_temporary_obstacle(self) -> Obstacle:
        possible = [each for each in self._clusters if each.name not in self._permanent.verdicts]
        best = (possible or self._clusters)[0]
        if self._members is not None and best.is_pod_tied_elsewhere:
            # Only the group's cluster counts, even if that cluster could never run the pod.
            best = self._clusters[0]
        match best.result:
            case ClusterResult.FITS if self._is_gathering():
                return Obstacle("Its group waits a few seconds for further pods to be created.")
            case ClusterResult.FITS:
                return Obstacle(
                    f"It fits in {best.name}, but the scheduler has not placed it yet.",
                    ("If it stays Pending, ask an administrator to run `mcs check`.",),
                )
            case ClusterResult.RESERVED:
                summary = "The nodes that have room for it are reserved for another pod."
                return Obstacle(summary, (_suggest_priority(self._state),), ends_by_waiting=True)
            case ClusterResult.FULL if best.nodes:
                return self._explain_full_clusters()
            case ClusterResult.OVER_LIMIT:
                advice = f"Ask the administrator of {best.name} to raise the limit."
                return Obstacle(
                    f"In {best.name}, it is {best.text}.", (advice,), ends_by_waiting=True
                )
            case _:
                return Obstacle(
                    f"No cluster can run it at the moment. In {best.name}: {best.text}.",
                    tuple(advise_on_failure(best.text, best.name)) or _get_advice(best.row.verdict),
                    self._describe_scale_up_delay(),
                    ends_by_waiting=best.result is ClusterResult.FULL,
                )

    def _is_gathering(self) -> bool:
        group = GroupView(self._state, self._proxy.group_key)
        return self._members is not None and classify_group(group) is GATHERING

    def _explain_full_clusters(self) -> Obstacle:
        state, proxy = self._state, self._proxy
        full = [each for each in self._clusters if each.result is ClusterResult.FULL]
        nodes = [node for each in full for node in each.nodes]
        advice, details = [], [*self._describe_scale_up_delay()]
        if any(isinstance(each.row.verdict, GroupTooLarge) for each in full):
            summary = "The pod alone would fit, but there is no room for its whole gang."
        else:
            summary = describe_shortage(nodes)
            # Suggest a smaller request only if the smaller pod would really start. That is
            # uncertain for a pod with a group or with topology rules, and in clusters whose free
            # capacity is reserved or goes to pods that are ahead in the queue.
            if proxy.group is None and not proxy.constraints.topology:
                uncontested = [each for each in full if not _is_contested(each.row)]
                usable = [node for each in uncontested for node in each.nodes]
                advice.append(suggest_smaller_request(proxy, usable))
        advice.append(_suggest_priority(state))
        members = self._members.declared if self._members else (proxy.uid,)
        has_reservation = any(uid in state.node_reservations for uid in members)
        if not has_reservation and is_passed_by_smaller_pods(state, proxy, nodes, self._gang_size):
            details.append("Newer, smaller pods keep taking the capacity that becomes free.")
            if not state.policy.reserve_after_s:
                advice.append(
                    "Ask an administrator to turn on node reservations "
                    "(scheduler.policy.reserveAfter), so that smaller pods cannot starve this pod."
                )
        return Obstacle(summary, tuple(filter(None, advice)), tuple(details), ends_by_waiting=True)

    def _describe_scale_up_delay(self) -> tuple[str, ...]:
        if may_scale_up(self._state, self._proxy) or not self._state.inventory.prospects.pools:
            return ()
        age = format_duration(self._state.policy.grow_after_s)
        return (f"A cluster may scale up for the pod only when the pod is {age} old.",)

    def _list_large_nodes(self, cluster: ClassifiedVerdict) -> list[NodeState]:
        """Return the nodes that are large enough for the pod, ignoring taints and selectors."""
        requests = cluster.row.adapted.requests
        nodes = list_possible_nodes(self._state, cluster.name)
        return [node for node in nodes if count_replicas(requests, node, {})[0]]


def _suggest_priority(state: State) -> str:
    scope = " of its source cluster" if state.policy.fair_sharing else ""
    return f"Use a PriorityClass with a higher priority, to go ahead of other pods{scope}."


def _is_contested(row: ClusterVerdict) -> bool:
    return bool(row.blocking) or any(booking.ahead for booking in row.basis.bookings)


def _get_advice(verdict: Verdict) -> tuple[str, ...]:
    # Only a verdict that involves the node affinity of a volume has a detail.
    if (
        isinstance(verdict, Excluded)
        and verdict.reason is Exclusion.NODE_AFFINITY
        and verdict.detail
    ):
        return (
            "Check that a node which can mount the volume exists, and that the pod may use it.",
        )
    advice = _ADVICE.get(verdict.reason) if isinstance(verdict, Excluded) else None
    return (advice,) if advice else ()
