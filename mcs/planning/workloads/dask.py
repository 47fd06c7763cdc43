"""The pods that the objects of the Dask operator create.

The operator passes the labels and annotations of each object on to the objects and pods that it
creates. The source is dask_kubernetes/operator/controller/controller.py in
github.com/dask/dask-kubernetes.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.errors import CannotTell
from mcs.planning.workloads.lifecycle import FINISHED_NOTE
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.rules import RuleContext, RuleTable
from mcs.planning.workloads.step_pods import merge_metadata
from mcs.planning.workloads.templates import PodTemplate, build_template

_GROUP: Final = "kubernetes.dask.org"
_KNOWN_WORKER_FIELDS: Final = "metadata replicas spec"


def _build_pods(
    item: ManifestObject, holder: Fields, role: str, pods: int, *inherited: Fields
) -> PodTemplate:
    """Return the pods of one role, such as `worker`, with the metadata that they inherit.

    `holder` is the mapping that has the pod template under the key `role`.
    """
    template = holder.get_object(role, required=True)
    labels = {
        "dask.org/cluster-name": (
            item.spec.get_text("cluster") if item.kind == "DaskWorkerGroup" else item.name
        ),
        "dask.org/component": "job-runner" if role == "job" else role,
    }
    metadata = merge_metadata(item.metadata, *inherited, template.get_object("metadata"))
    fields = Fields(template.data | {"metadata": metadata}, template.title, template.path)
    return build_template(item, fields, pods, role=role, labels=labels)


def _list_cluster_pods(
    item: ManifestObject, spec: Fields, context: RuleContext, *inherited: Fields
) -> Iterator[PodTemplate]:
    context.report_unknown_fields(spec, "idleTimeout scheduler worker")
    context.report_unknown_fields(spec.get_object("worker"), _KNOWN_WORKER_FIELDS)
    workers = spec.get_object("worker").get_count("replicas", 1)
    for autoscaler in context.objects.list_objects((_GROUP, "DaskAutoscaler")):
        context.objects.budget.count_characters(10)
        if (autoscaler.namespace, autoscaler.spec.get_text("cluster")) == (
            item.namespace,
            item.name,
        ):
            # The operator first creates `replicas` workers, and then scales to the minimum or more.
            workers = max(workers, autoscaler.spec.get_count("minimum", 0))
            context.notes.append(
                f"{autoscaler.title} can scale it to as many as "
                f"{autoscaler.spec.get_count('maximum', workers):,} workers, but mcs counts only "
                "the workers that it starts with"
            )
    yield _build_pods(item, spec, "scheduler", 1, *inherited)
    yield _build_pods(item, spec, "worker", workers, *inherited)


def _expand_cluster(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    return _list_cluster_pods(item, item.spec, context)


def _expand_job(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    if item.get_object("status").get_text("jobStatus") in {"Successful", "Failed"}:
        context.notes.append(FINISHED_NOTE)
        return
    cluster = item.spec.get_object("cluster", required=True)
    spec = cluster.get_object("spec", required=True)
    yield from _list_cluster_pods(item, spec, context, cluster.get_object("metadata"))
    yield _build_pods(item, item.spec, "job", 1)


def _expand_worker_group(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    worker = context.get_spec(item, "cluster worker").get_object("worker")
    context.report_unknown_fields(worker, _KNOWN_WORKER_FIELDS)
    yield _build_pods(item, item.spec, "worker", worker.get_count("replicas", 1))


def _check_autoscaler(item: ManifestObject, context: RuleContext) -> list[PodTemplate]:
    name = item.spec.get_text("cluster")
    kinds = ((_GROUP, "DaskCluster"), (_GROUP, "DaskJob"))
    if not any(context.objects.find(kind, name, item.namespace) for kind in kinds):
        raise CannotTell(f"it scales DaskCluster/{name[:253]}, which is not in the manifest")
    return []


RULES: Final[RuleTable] = {
    (_GROUP, "DaskCluster"): _expand_cluster,
    (_GROUP, "DaskJob"): _expand_job,
    (_GROUP, "DaskWorkerGroup"): _expand_worker_group,
    (_GROUP, "DaskAutoscaler"): _check_autoscaler,
}
