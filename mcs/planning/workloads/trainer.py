"""The pods that a TrainJob of Kubeflow Trainer creates, through a JobSet from its runtime.

Sources in Trainer 2.2 and its main branch: `newRuntimeInfo` in pkg/runtime/core/trainingruntime.go,
and the plugins in pkg/runtime/framework/plugins.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.errors import CannotTell
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.pods.pod_groups import POD_GROUP_LABEL
from mcs.planning.workloads.jobset import build_jobset_templates
from mcs.planning.workloads.lifecycle import has_finished, is_suspended
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.native import get_job_spec
from mcs.planning.workloads.rules import RuleContext, RuleTable
from mcs.planning.workloads.step_pods import report_definition
from mcs.planning.workloads.strategic_merge import POD_MERGE_KEYS, apply_strategic_merge
from mcs.planning.workloads.templates import PodTemplate

_GROUP: Final = "trainer.kubeflow.org"
_CLUSTER_RUNTIME: Final = "ClusterTrainingRuntime"
_RUNTIME_KINDS: Final = (_CLUSTER_RUNTIME, "TrainingRuntime")
_SPEC_FIELDS: Final = """activeDeadlineSeconds annotations initializer labels managedBy
    podSpecOverrides podTemplateOverrides runtimePatches runtimeRef suspend trainer"""
_TRAINER_FIELDS: Final = "args command env image numNodes numProcPerNode resourcesPerNode"
_ANCESTOR_LABEL: Final = f"{_GROUP}/trainjob-ancestor-step"
_INITIALIZERS: Final = ("dataset-initializer", "model-initializer")
_NODE: Final = "node"
"""The name of the training container, and of the replicated Job with the workers of MPI."""
_RENDEZVOUS_PORT: Final = 29500
_MERGE_KEYS: Final = {**POD_MERGE_KEYS, "replicatedJobs": "name"}


def _expand_train_job(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    spec = context.get_spec(item, _SPEC_FIELDS)
    if has_finished(item, context) or is_suspended(spec, context, queued=item):
        return
    trainer, runtime = spec.get_object("trainer"), _find_runtime(item, context)
    context.report_unknown_fields(trainer, _TRAINER_FIELDS)
    jobset = runtime.spec.get_object("template", required=True)
    for patch in _list_patches(spec):
        context.objects.budget.count_template(jobset.data)
        jobset = _apply_patch(jobset, patch, item)
    context.objects.budget.count_template(jobset.data)
    policy = runtime.spec.get_object("mlPolicy") if runtime.spec.has("mlPolicy") else None
    patches = [
        _configure_job(job, trainer, policy, context)
        for job in jobset.get_object("spec").list_objects("replicatedJobs")
    ]
    jobset = _apply_patch(jobset, {"spec": {"replicatedJobs": patches}}, item)
    has_pod_group = runtime.spec.get_object("podGroupPolicy").has("coscheduling")
    labels = {POD_GROUP_LABEL: item.unique_name} if has_pod_group else {}
    yield from build_jobset_templates(item, jobset, context, labels)


def _find_runtime(item: ManifestObject, context: RuleContext) -> ManifestObject:
    reference = item.spec.get_object("runtimeRef", required=True)
    kind, name = reference.get_text("kind", _CLUSTER_RUNTIME), reference.get_text("name")
    if reference.get_text("apiGroup", _GROUP) != _GROUP or kind not in _RUNTIME_KINDS:
        raise CannotTell(f"mcs does not know runtimes of the kind {kind[:60]}")
    namespace = None if kind == _CLUSTER_RUNTIME else item.namespace
    runtime = context.objects.find((_GROUP, kind), name, namespace)
    if runtime is None:
        raise CannotTell(
            f"its pods depend on {kind}/{name[:253]}, which is not in the manifest. Pass the "
            "runtime too"
        )
    return runtime


def _list_patches(spec: Fields) -> Iterator[Json]:
    """Yield the changes that a TrainJob makes to the JobSet of its runtime, as patches."""
    for each in spec.list_objects("runtimePatches"):
        each.refuse_unknown_fields(("manager", "time", "trainingRuntimeSpec"))
        runtime_spec = each.get_object("trainingRuntimeSpec")
        runtime_spec.refuse_unknown_fields(("template",))
        yield runtime_spec.get_object("template").data
    # Trainer 2.1 has `podTemplateOverrides` instead, and Trainer 2.0 has `podSpecOverrides`.
    for key in ("podTemplateOverrides", "podSpecOverrides"):
        for override in spec.list_objects(key):
            fields = {name: value for name, value in override.data.items() if name != "targetJobs"}
            pod = fields if key == "podTemplateOverrides" else {"spec": fields}
            for target in override.list_objects("targetJobs"):
                job = {"name": target.get_text("name"), "template": {"spec": {"template": pod}}}
                yield {"spec": {"replicatedJobs": [job]}}


def _apply_patch(jobset: Fields, patch: Json, item: ManifestObject) -> Fields:
    merged = apply_strategic_merge(jobset.data, patch, _MERGE_KEYS)
    return Fields(merged, f"runtime of {item.title}", jobset.path)


def _configure_job(
    job: Fields, trainer: Fields, policy: Fields | None, context: RuleContext
) -> Json:
    """Return the patch that sets the number of pods and the resources of a replicated Job.

    Args:
        job: A replicated Job of the runtime.
        trainer: The TrainJob's `spec.trainer`.
        policy: The runtime's `spec.mlPolicy`, if it has one.
        context: Receives the notes.
    """
    spec, name = get_job_spec(job, "template"), job.get_text("name")
    labels = job.get_object("template").get_object("metadata").get_object("labels")
    ancestor = labels.get_text(_ANCESTOR_LABEL)
    is_trainer, is_mpi = ancestor == "trainer", policy is not None and policy.has("mpi")
    count, nodes = spec.get_count("parallelism", 1), trainer.get_count("numNodes", None)
    if is_trainer and policy is not None:
        count = policy.get_count("numNodes", 1)
    # With MPI, the trainer is the launcher, and `numNodes` applies to the workers.
    launcher_is_node = policy is not None and policy.get_object("mpi").get_flag("runLauncherAsNode")
    if nodes is not None and (name == _NODE if is_mpi else is_trainer):
        count = max(nodes - 1, 1) if launcher_is_node else nodes
    job_spec: Json = {"parallelism": count, "completions": count}
    containers = spec.get_object("template").get_object("spec").list_objects("containers")
    node = next((each for each in containers if each.get_text("name") == _NODE), None)
    if node is not None and (is_trainer or (launcher_is_node and name == _NODE)):
        container = _configure_container(node, trainer, context)
        if policy is not None and (policy.has("torch") or policy.has("jax")):
            container["ports"] = [{"containerPort": _RENDEZVOUS_PORT}]
        job_spec["template"] = {"spec": {"containers": [container]}}
    replicas = {"replicas": 1} if is_trainer or ancestor in _INITIALIZERS else {}
    return {"name": name, "template": {"spec": job_spec}, **replicas}


def _configure_container(node: Fields, trainer: Fields, context: RuleContext) -> Json:
    """Return the patch for the training container."""
    declared, default = trainer.get_object("resourcesPerNode"), node.get_object("resources")
    if declared.data and any(
        default.get_object(key).data.keys() - declared.get_object(key).data.keys()
        for key in ("requests", "limits")
    ):
        context.notes.append(
            "mcs merges resourcesPerNode into the resources of the runtime. Trainer 2.2 and "
            "earlier use resourcesPerNode alone"
        )
    env = [each.data for each in trainer.list_objects("env")]
    return {"name": _NODE, "resources": declared.data, "env": env}


def _note_runtime(item: ManifestObject, context: RuleContext) -> tuple[()]:
    report_definition(item, ("TrainJob",), _RUNTIME_KINDS, context)
    return ()


RULES: Final[RuleTable] = {
    (_GROUP, "TrainJob"): _expand_train_job,
    **{(_GROUP, kind): _note_runtime for kind in _RUNTIME_KINDS},
}
