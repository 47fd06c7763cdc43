"""The pods that a dry run submits, as the source's API server and webhook would admit them.

Pods that are not elected become proxies too, which are pinned to their source. The scheduler's code
can then explain why they would wait, and predict preemption and scale-ups for them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from itertools import islice
from typing import Final, NamedTuple

import msgspec

from mcs.decisions.capacity.node_fit import count_replicas, find_node_exclusion
from mcs.events.constraints import (
    Constraints,
    Dependency,
    NodeSelectorTerm,
    Requirement,
    Toleration,
)
from mcs.events.observations import ProxyObserved
from mcs.events.volumes import ReportedClaim
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL, needs_cluster_labels
from mcs.kubernetes.objects.dependencies import CLAIM, CLAIM_TEMPLATE, PRIORITY_CLASS, RUNTIME_CLASS
from mcs.kubernetes.pods.source_features import describe_required_features
from mcs.names import DEFAULT_DOMAIN, SCHEDULER_NAME
from mcs.planning.ask.empty_federation import assume_healthy
from mcs.planning.ask.source_cluster import SourceCluster, infer_keys
from mcs.planning.workloads.templates import PodTemplate
from mcs.projections.claim_indexes import ClaimKey
from mcs.projections.state import State
from mcs.projections.volumes import get_claim
from mcs.quantities import Resources
from mcs.text.amounts import format_iso_time

_KUBE_SCHEDULER: Final = "default-scheduler"
_BYPASS_SCHEDULER: Final = Toleration(operator="Exists", effect="NoSchedule")
"""The toleration that the dry run adds to a pod with `spec.nodeName`.

Such a pod bypasses kube-scheduler, and the kubelet ignores `NoSchedule` taints.
"""


class PredictedStart(NamedTuple):
    """The place that a dry run has found for a pod, and the pods that it would preempt there."""

    cluster: str
    node: str
    requests: Resources
    victims: tuple[str, ...] = ()


@dataclass(kw_only=True)
class NewPods:
    """The pods of one template during a dry run.

    Attributes:
        template: The template. For a DaemonSet, its number of pods is the number of matching nodes.
        requests: The requests of each pod.
        pods: The observations of the pods. The list is empty if mcs cannot judge the pods.
        is_elected: Whether mcs would place the pods.
        claims: The names of the PersistentVolumeClaims that all of the pods use.
        reports: The known claims that any of the pods uses, as they were before the dry run.
        nodes: The fixed node of each pod that has a `nodeName` or belongs to a DaemonSet, by UID.
        starts: The places that the dry run has found so far, by UID.
        caveats: See `DryRunResult`.
        notes: See `DryRunResult`.
    """

    template: PodTemplate
    requests: Resources
    pods: list[ProxyObserved]
    is_elected: bool
    claims: set[str]
    reports: dict[ClaimKey, ReportedClaim]
    nodes: dict[str, str] = field(default_factory=dict)
    starts: dict[str, PredictedStart] = field(default_factory=dict)
    caveats: list[str] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)

    def list_unplaced(self) -> list[ProxyObserved]:
        """Return the pods that have no place so far."""
        return [pod for pod in self.pods if pod.uid not in self.starts]


def admit_pods(
    state: State, source: SourceCluster, template: PodTemplate, uids: Iterator[str]
) -> NewPods:
    """Return the pods of a template, each with the next of the given UIDs.

    Raises:
        BadManifest, BadGroup, BadQuantity: The pods would be rejected.
    """
    keys = infer_keys(template)
    pods = template.observe_proxies(
        keys,
        numbers=range(template.pods),
        source=source.name,
        # The queue compares creation times as text. A fraction of a second would sort before the
        # `Z` of a real pod that was created earlier in the same second.
        created=format_iso_time(state.now_ns).partition(".")[0] + "Z",
        cluster_labels={CLUSTER_NAME_LABEL: source.name},
        is_target=source.is_target,
    )
    first, reason = pods[0], source.explain_not_elected(template)
    reports = _find_claims(state, source.name, pods)
    has_fixed_node = template.per_node or template.spec.get("nodeName")
    if not has_fixed_node and _would_be_adopted(pods, reports):
        reason = ""
    priority = source.get_priority(template)
    missing = source.list_missing_objects(first.namespace, first.dependencies)
    new = NewPods(
        template=template,
        requests=first.requests,
        pods=[
            msgspec.structs.replace(
                pod,
                priority=pod.priority if priority is None else priority,
                missing=missing,
                gates=(),
            )
            for pod in pods
        ],
        is_elected=not reason,
        claims={
            each.name
            for each in first.dependencies
            if each.kind == CLAIM and each in pods[-1].dependencies
        },
        reports=reports,
        caveats=_list_caveats(template, first, is_elected=not reason),
        notes=source.list_assumptions(first.namespace, first.dependencies),
    )
    if keys.domain != DEFAULT_DOMAIN:
        new.notes.append(f"this assumes that mcs is installed with the domain {keys.domain[:253]}")
    if state.membership.members[source.name].lost:
        new.caveats.append(f"the agent of {source.name} has stopped reporting. See `mcs status`")
    if reason:
        new.notes.insert(0, f"not elected, so it can run only in {source.name}: {reason}")
        _keep_in_source(state, source, new)
    else:
        new.notes += (f"each pod {text}" for text in describe_required_features(first.dependencies))
    new.pods = [
        msgspec.structs.replace(pod, uid=uid)
        for pod, uid in zip(new.pods, islice(uids, len(new.pods)), strict=True)
    ]
    if has_fixed_node:
        new.nodes = {pod.uid: _get_required_node(pod.constraints) for pod in new.pods}
    return new


def _find_claims(
    state: State, source: str, pods: Iterable[ProxyObserved]
) -> dict[ClaimKey, ReportedClaim]:
    keys = dict.fromkeys(
        ClaimKey(source, pod.namespace, each.name)
        for pod in pods
        for each in pod.dependencies
        if each.kind == CLAIM
    )
    return {key: claim for key in keys if (claim := get_claim(state, key))}


def _would_be_adopted(pods: Iterable[ProxyObserved], claims: dict[ClaimKey, ReportedClaim]) -> bool:
    """Return whether mcs would elect the pods because each mounts a held or remote claim."""
    remote = {Dependency(kind=CLAIM, name=key.name) for key, each in claims.items() if each.cluster}
    return all(remote.intersection(pod.dependencies) for pod in pods)


def _list_caveats(template: PodTemplate, pod: ProxyObserved, *, is_elected: bool) -> list[str]:
    """Describe the settings of a pod whose effect mcs cannot predict."""
    caveats = []
    if pod.gates:
        caveats.append(
            f"the pods wait until another controller removes the scheduling gate {pod.gates[0]}"
        )
    scheduler = template.spec.get("schedulerName") or _KUBE_SCHEDULER
    if scheduler != _KUBE_SCHEDULER and not (is_elected and scheduler == SCHEDULER_NAME):
        caveats.append(f"the scheduler {scheduler} may have other rules than kube-scheduler")
    if not is_elected and template.spec.keys() & {"schedulingGroup", "workloadRef"}:
        caveats.append("mcs does not check the gang scheduling of kube-scheduler")
    for each in dict.fromkeys(pod.dependencies):
        if each.kind == CLAIM_TEMPLATE:
            remedy = "" if each.name in template.claims else ". Add that object to the input"
            caveats.append(f"mcs cannot count the devices of {each}{remedy}")
        elif each.kind == "ResourceClaim":
            caveats.append(f"the event log does not show whether {each} can be allocated")
    return caveats


def _keep_in_source(state: State, source: SourceCluster, new: NewPods) -> None:
    """Turn the pods into ordinary pods, which ignore the annotations and the filters of mcs."""
    for key in new.reports:
        source.volumes.provision(key, source.name)
    if remote := [key.name for key, claim in new.reports.items() if claim.cluster]:
        new.caveats.append(
            f"claim {remote[0]} is in another cluster, so its pods cannot run in {source.name}"
        )
    if not source.is_known:
        new.pods = []
        new.caveats.append(f"the event log does not have the nodes of {source.name}")
        return
    template, first = new.template, new.pods[0]
    source.admit_local_pods(first.namespace)
    constraints = first.constraints
    # The event log adds cluster labels to each node, but real nodes lack these labels. An ordinary
    # pod that requires the cluster name label therefore matches no node.
    if needs_cluster_labels(template.spec, {CLUSTER_NAME_LABEL: source.name}):
        constraints = msgspec.structs.replace(constraints, affinity=())
        new.notes.append(f"only elected pods can use the label {CLUSTER_NAME_LABEL}")
    if node := template.spec.get("nodeName"):
        tolerations = (*constraints.tolerations, _BYPASS_SCHEDULER)
        constraints = msgspec.structs.replace(constraints, tolerations=tolerations)
        constraints = _require_node(constraints, str(node))
    zonal = {key.name for key, claim in new.reports.items() if claim.affinity is not None}

    def select_dependencies(pod: ProxyObserved) -> tuple[Dependency, ...]:
        return tuple(
            each
            for each in pod.dependencies
            if each.kind in {PRIORITY_CLASS, RUNTIME_CLASS}
            or (each.kind == CLAIM and each.name in zonal)
        )

    local = msgspec.structs.replace(
        first,
        pinned_to=source.name,
        may_stay=True,
        group=None,
        dependencies=select_dependencies(first),
        constraints=constraints,
    )
    new.pods = (
        _list_daemon_pods(state, source.name, local)
        if template.per_node
        else [msgspec.structs.replace(local, dependencies=select_dependencies(e)) for e in new.pods]
    )
    new.template = template._replace(pods=len(new.pods))


def _list_daemon_pods(state: State, source: str, pod: ProxyObserved) -> list[ProxyObserved]:
    """Return a pod for each matching node, starting with the nodes that are too small for it."""
    nodes = [
        node
        for _, node in sorted(state.inventory.nodes.get(source, {}).items())
        if not find_node_exclusion(pod.constraints, assume_healthy(node))
    ]
    # The dry run explains the first pod that would not start.
    nodes.sort(key=lambda node: count_replicas(pod.requests, node, {})[0] > 0)
    return [
        msgspec.structs.replace(pod, constraints=_require_node(pod.constraints, node.name))
        for node in nodes
    ]


def _require_node(constraints: Constraints, node: str) -> Constraints:
    """Return the constraints with a node affinity for one node, as a DaemonSet's pods have."""
    name = Requirement(key="metadata.name", operator="In", values=(node,))
    return msgspec.structs.replace(constraints, affinity=(NodeSelectorTerm(fields=(name,)),))


def _get_required_node(constraints: Constraints) -> str:
    assert constraints.affinity, "the constraints must come from `_require_node`"
    return constraints.affinity[0].fields[0].values[0]
