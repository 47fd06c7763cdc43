"""The pods that a LeaderWorkerSet creates.

Sources in LeaderWorkerSet 0.9: `constructLeaderStatefulSetApplyConfiguration` and
`constructWorkerStatefulSetApplyConfiguration` in pkg/controllers, and pkg/webhooks/pod_webhook.go.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.planning.workloads.autoscalers import count_replicas
from mcs.planning.workloads.manifest_objects import ManifestObject
from mcs.planning.workloads.pod_schema import get_pod_template
from mcs.planning.workloads.rules import RuleContext, RuleTable, check_pod_count
from mcs.planning.workloads.templates import (
    PodTemplate,
    PodVariant,
    build_owner_reference,
    build_template,
)
from mcs.planning.workloads.volume_claims import add_claims_of_pods

_PREFIX: Final = "leaderworkerset.sigs.k8s.io"
_SPEC_FIELDS: Final = "leaderWorkerTemplate networkConfig replicas rolloutStrategy startupPolicy"
_GROUP_FIELDS: Final = """leaderTemplate persistentVolumeClaimRetentionPolicy restartPolicy size
    subGroupPolicy volumeClaimTemplates workerTemplate"""


def _expand_set(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    group = context.get_spec(item, _SPEC_FIELDS).get_object("leaderWorkerTemplate", required=True)
    context.report_unknown_fields(group, _GROUP_FIELDS)
    for annotation in ("exclusive-topology", "subgroup-exclusive-topology"):
        context.report_exclusive_placement(item, f"{_PREFIX}/{annotation}")
    replicas, size = count_replicas(item, context), group.get_count("size", 1, minimum=1)
    check_pod_count(replicas * size)
    worker = get_pod_template(group, "workerTemplate")
    leader = get_pod_template(group, "leaderTemplate") if group.has("leaderTemplate") else worker
    name, annotations = item.unique_name, {f"{_PREFIX}/size": str(size)}
    labels = {f"{_PREFIX}/name": name}
    groups = [
        {f"{_PREFIX}/group-index": str(index), f"{_PREFIX}/group-key": f"{item.uid}-{index}"}
        for index in range(replicas)
    ]
    # One StatefulSet owns all leaders, and the workers of each leader have their own StatefulSet.
    leaders = build_template(
        item,
        leader,
        replicas,
        role="leader",
        labels=labels | {f"{_PREFIX}/worker-index": "0"},
        annotations=annotations,
        owner=build_owner_reference(item, "apps/v1", "StatefulSet", name),
    )._replace(variants=tuple(map(PodVariant, groups)))
    leader_names = [f"{name}-{index}" for index in range(replicas)]
    yield add_claims_of_pods(leaders, group, leader_names, context)
    if size == 1:
        return
    variants = tuple(
        PodVariant(each, build_owner_reference(item, "apps/v1", "StatefulSet", leader_name))
        for each, leader_name in zip(groups, leader_names, strict=True)
    )
    workers = build_template(
        item, worker, replicas * (size - 1), role="worker", labels=labels, annotations=annotations
    )._replace(variants=variants)
    worker_names = [f"{each}-{index}" for each in leader_names for index in range(1, size)]
    yield add_claims_of_pods(workers, group, worker_names, context)


RULES: Final[RuleTable] = {("leaderworkerset.x-k8s.io", "LeaderWorkerSet"): _expand_set}
