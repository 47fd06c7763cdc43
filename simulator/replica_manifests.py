"""The parts of a pod's manifest that declare a topology rule or an inferred group."""

from __future__ import annotations

from typing import Final

from mcs.testing.api_server import Json
from mcs.testing.node_fit import APP_LABEL
from simulator.plan import ReplicaRule, Replicas

_LEADER_WORKER_SET: Final = "leaderworkerset.sigs.k8s.io"


def add_replica_fields(manifest: Json, item: Replicas, number: int) -> None:
    """Add the labels and the topology rule of the pod with this number to its manifest."""
    labels = manifest["metadata"].setdefault("labels", {})
    group_index, worker_index = divmod(number, item.group_size or 1)
    if item.group_size:
        labels[f"{_LEADER_WORKER_SET}/name"] = item.name
        labels[f"{_LEADER_WORKER_SET}/group-index"] = str(group_index)
        manifest["metadata"]["annotations"][f"{_LEADER_WORKER_SET}/size"] = str(item.group_size)
    if item.rule is not None and worker_index == 0:
        labels[APP_LABEL] = item.name
        manifest["spec"] |= _build_rule_fields(item.rule, item.name)


def _build_rule_fields(rule: ReplicaRule, app: str) -> Json:
    selector = {"matchLabels": {APP_LABEL: app}}
    term: Json = {"topologyKey": rule.key, "labelSelector": selector}
    if rule.kind != "spread":
        field = "podAffinity" if rule.kind == "affinity" else "podAntiAffinity"
        return {"affinity": {field: {"requiredDuringSchedulingIgnoredDuringExecution": [term]}}}
    term["maxSkew"] = rule.max_skew
    term["whenUnsatisfiable"] = "ScheduleAnyway" if rule.preferred else "DoNotSchedule"
    if rule.min_domains > 1:
        term["minDomains"] = rule.min_domains
    return {"topologySpreadConstraints": [term]}
