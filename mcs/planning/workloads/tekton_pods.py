"""The pod that Tekton creates for one TaskRun.

The steps of a task run one after another, but they are containers of one pod, so their requests add
up. The API versions `v1` and `v1beta1` name some fields differently, and both names are accepted.

Sources: pkg/pod/pod.go, pkg/internal/computeresources, pkg/workspace/apply.go and
pkg/reconciler/pipelinerun/affinity_assistant.go in github.com/tektoncd/pipeline.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from mcs import quantities
from mcs.errors import BadQuantity
from mcs.kubernetes.json_data import Json, get_dict
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.rules import RuleContext
from mcs.planning.workloads.step_pods import remove_commands, require_known_pod
from mcs.planning.workloads.strategic_merge import apply_strategic_merge
from mcs.planning.workloads.tekton_parameters import UNKNOWN, TektonParameters
from mcs.planning.workloads.templates import PodTemplate, build_template

_KNOWN_TASK_FIELDS: Final = """description displayName metadata params results sidecars stepTemplate
    steps volumes workspaces"""
_KNOWN_STEP_FIELDS: Final = """args command computeResources displayName env envFrom image
    imagePullPolicy lifecycle livenessProbe name onError params ports readinessProbe ref resources
    restartPolicy results script securityContext startupProbe stderrConfig stdin stdinOnce
    stdoutConfig terminationMessagePath terminationMessagePolicy timeout tty volumeDevices
    volumeMounts when workingDir workspaces"""
_CONTAINER_FIELDS: Final = ("env", "envFrom", "ports", "volumeMounts")
_COMPONENT_LABEL: Final = "app.kubernetes.io/component"
_ASSISTANT: Final = "affinity-assistant"
_ASSISTANT_FIELDS: Final = ("affinity", "nodeSelector", "priorityClassName", "tolerations")
_ASSISTANT_AMOUNTS: Final = {"cpu": "50m", "memory": "100Mi"}
_WHOLE_UNIT_RESOURCES: Final = ("memory", "ephemeral-storage")


class TektonTaskRun(NamedTuple):
    """A TaskRun in the manifest, or a TaskRun that a PipelineRun creates.

    Attributes:
        task: The spec of the task.
        metadata: The labels and annotations that the pod gets.
        overrides: The mapping with `computeResources`, `stepSpecs` and `sidecarSpecs`.
        pod_fields: The run's `podTemplate` and `serviceAccountName`, as fields of a pod spec.
        volumes: The volumes of the workspaces.
    """

    task: Fields
    metadata: Json
    overrides: Fields
    pod_fields: Fields
    volumes: Sequence[Json]


def get_renamed_object(holder: Fields, key: str, beta_key: str) -> Fields:
    """Return the mapping under `key`, or else under `beta_key`, which is its name in `v1beta1`."""
    return holder.get_object(key if holder.has(key) else beta_key)


def build_task_pod_fields(run: TektonTaskRun, context: RuleContext) -> Fields:
    """Return the `metadata` and the `spec` of a run's pod, with its variables still in place."""
    context.report_unknown_fields(run.task, _KNOWN_TASK_FIELDS)
    containers = run.task.list_objects("steps") + run.task.list_objects("sidecars")
    for container in (run.task.get_object("stepTemplate"), *containers):
        context.report_unknown_fields(container, _KNOWN_STEP_FIELDS)
    step_template = _convert_container(run.task.get_object("stepTemplate"))
    steps = _list_containers(run, "step", step_template)
    if not steps:
        raise run.task.build_error("steps", "is missing: add a step")
    task_level = run.overrides.get_object("computeResources")
    if task_level.has("requests") or task_level.has("limits"):
        resources = _divide_among_steps(task_level, len(steps))
        # If the run sets only limits, Tekton removes any requests that a step declares. Kubernetes
        # then sets the requests of that step to the full limits.
        whole = resources if task_level.has("requests") else resources | {"requests": {}}
        steps = [
            step
            | {"resources": whole if get_dict(step, "resources").get("requests") else resources}
            for step in steps
        ]
    declared = run.task.list_objects("volumes") + run.pod_fields.list_objects("volumes")
    spec = {
        **{key: value for key, value in run.pod_fields.data.items() if key != "env"},
        "restartPolicy": "Never",
        "containers": steps + _list_containers(run, "sidecar", {}),
        "volumes": [*(volume.data for volume in declared), *run.volumes],
    }
    return Fields({"metadata": run.metadata, "spec": spec}, run.task.title, run.task.path)


def build_task_pod(
    workload: ManifestObject, role: str, pod_fields: Fields, parameters: TektonParameters
) -> PodTemplate:
    """Return the pod for the result of `build_task_pod_fields`.

    Raises:
        CannotTell: A field that affects scheduling is not known before the run.
    """
    pod = build_template(workload, parameters.substitute(pod_fields), 1, role=role)
    require_known_pod(pod, UNKNOWN)
    return pod


def build_assistant_fields(run: ManifestObject, pod_fields: Fields, volume: Json) -> Fields:
    """Return the pod that keeps the tasks that share a workspace's claim on one node."""
    container = {
        "name": _ASSISTANT,
        "resources": {"requests": _ASSISTANT_AMOUNTS, "limits": _ASSISTANT_AMOUNTS},
    }
    keys = (*_ASSISTANT_FIELDS, "serviceAccountName")
    spec = {key: pod_fields.data[key] for key in keys if pod_fields.has(key)}
    spec |= {"containers": [container], "volumes": [volume]}
    labels = run.metadata.get_texts("labels") | {_COMPONENT_LABEL: _ASSISTANT}
    return Fields({"metadata": {"labels": labels}, "spec": spec}, run.title)


def is_affinity_assistant(template: PodTemplate) -> bool:
    """Return whether a template describes the pod of `build_assistant_fields`."""
    return get_dict(template.metadata, "labels").get(_COMPONENT_LABEL) == _ASSISTANT


def _list_containers(run: TektonTaskRun, kind: str, template: Json) -> list[Json]:
    """Return the containers for the task's steps or sidecars. `kind` is `step` or `sidecar`."""
    overrides = {
        override.get_text("name"): get_renamed_object(override, "computeResources", "resources")
        for key in (f"{kind}Specs", f"{kind}Overrides")
        for override in run.overrides.list_objects(key)
    }
    containers = []
    for number, declared in enumerate(run.task.list_objects(f"{kind}s")):
        name = declared.get_text("name", f"unnamed-{number}")
        container = apply_strategic_merge(template, _convert_container(declared))
        if name in overrides:
            container = apply_strategic_merge(container, {"resources": overrides[name].data})
        containers.append({**container, "name": f"{kind}-{name}"[:63]})
    return containers


def _convert_container(declared: Fields) -> Json:
    """Return the fields of a step that affect scheduling. A StepAction cannot set resources."""
    fields = remove_commands(declared)
    container = {key: fields[key] for key in _CONTAINER_FIELDS if declared.has(key)}
    return container | {
        "resources": get_renamed_object(declared, "computeResources", "resources").data
    }


def _divide_among_steps(task_level: Fields, steps: int) -> Json:
    """Return the resources of each step (`ApplyTaskLevelComputeResources`).

    Tekton divides the requests, but gives every step the whole limits.
    """
    totals = task_level.get_object("requests" if task_level.has("requests") else "limits")
    requests: dict[str, str] = {}
    for name, total in totals.data.items():
        try:
            # A resource that allows fractions is parsed as CPU, so that it is divided in
            # thousandths.
            is_whole = name in _WHOLE_UNIT_RESOURCES
            amount = quantities.parse(name if is_whole else quantities.CPU, str(total))
        except BadQuantity:
            raise totals.build_error(name, "is not a valid quantity: correct it") from None
        requests[name] = f"{amount // steps}{'' if is_whole else 'm'}"
    return {"requests": requests, "limits": get_dict(task_level.data, "limits")}
