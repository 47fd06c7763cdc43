"""The pods that the objects of Tekton create.

The rule for a PipelineRun assumes that no task fails, and that Tekton has its default
configuration. If a task depends on the results of the run, the rule reports that task as unknown.

Sources: pkg/reconciler/pipelinerun and pkg/apis/pipeline/v1 in github.com/tektoncd/pipeline.
"""

from __future__ import annotations

import enum
import json
import re
from collections import ChainMap, Counter
from typing import Final

from mcs.errors import CannotTell
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.planning.workloads.lifecycle import FINISHED_NOTE
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.rules import RuleContext, RuleTable, create_no_pods
from mcs.planning.workloads.stages import (
    WorkflowStep,
    list_staged_templates,
    run_in_sequence,
    sort_tasks,
)
from mcs.planning.workloads.step_pods import (
    merge_metadata,
    report_definition,
    require_known_value,
)
from mcs.planning.workloads.strategic_merge import apply_strategic_merge
from mcs.planning.workloads.tekton_parameters import (
    UNKNOWN,
    TektonParameters,
    evaluate_when,
    list_combinations,
    read_parameters,
)
from mcs.planning.workloads.tekton_pods import (
    TektonTaskRun,
    build_assistant_fields,
    build_task_pod,
    build_task_pod_fields,
    get_renamed_object,
)
from mcs.planning.workloads.templates import PodTemplate
from mcs.planning.workloads.volume_claims import create_claim_volume

_GROUP: Final = "tekton.dev"
_DEFINITIONS: Final = ("Task", "ClusterTask", "Pipeline", "StepAction")
_KNOWN_RUN_FIELDS: Final = {
    "TaskRun": """computeResources debug params podTemplate retries serviceAccountName
        sidecarOverrides sidecarSpecs status statusMessage stepOverrides stepSpecs taskRef taskSpec
        timeout workspaces""",
    "PipelineRun": """params pipelineRef pipelineSpec podTemplate serviceAccountName status
        taskRunSpecs taskRunTemplate timeout timeouts workspaces""",
}
_KNOWN_TASK_FIELDS: Final = """description displayName matrix name onError params pipelineRef
    pipelineSpec retries runAfter taskRef taskSpec timeout when workspaces"""
_KNOWN_OVERRIDE_FIELDS: Final = """computeResources metadata pipelineTaskName podTemplate
    serviceAccountName sidecarOverrides sidecarSpecs stepOverrides stepSpecs taskPodTemplate
    taskServiceAccountName timeout"""
_RESULT: Final = re.compile(r"\$\(tasks\.([-\w]{1,253})\.results[.\[]")
_WORKSPACE: Final = re.compile(r"\$\(workspaces\.([-\w]{1,253})\.")
_VOLUME_SOURCES: Final = (
    "configMap",
    "csi",
    "emptyDir",
    "persistentVolumeClaim",
    "projected",
    "secret",
)


class _TaskFate(enum.Enum):
    """Whether a pipeline task runs.

    Attributes:
        RUNS: The task runs.
        GUARDED: A `when` condition skips the task, and the tasks that use its results.
        SKIPPED: The task is skipped together with all tasks that follow it.
        UNKNOWN: Only the run will show whether the task runs.
    """

    RUNS = enum.auto()
    GUARDED = enum.auto()
    SKIPPED = enum.auto()
    UNKNOWN = enum.auto()


class _PipelineExpansion:
    """Expands the tasks of one PipelineRun into steps."""

    def __init__(self, run: ManifestObject, context: RuleContext) -> None:
        self._run, self._context, self._budget = run, context, context.objects.budget
        self._pipeline, self._metadata = _find_definition(run.spec, "pipeline", run, context)
        self._parameters = _create_parameters(run, self._pipeline, context)
        self._volumes = _list_workspace_volumes(run, self._parameters, context)
        # In `v1beta1`, the fields of `taskRunTemplate` are directly in the spec.
        defaults = run.spec.get_object("taskRunTemplate")
        self._pod_fields = _read_pod_fields(defaults if defaults.data else run.spec)
        self._overrides = {
            each.get_text("pipelineTaskName"): each
            for each in run.spec.list_objects("taskRunSpecs")
        }
        self._fates: dict[str, _TaskFate] = {}

    def list_templates(self) -> list[PodTemplate]:
        """Return the pods of all stages, including the `finally` tasks."""
        root = run_in_sequence([self._expand_tasks("tasks"), self._expand_tasks("finally")])
        assistants = [
            WorkflowStep(pod=self._build_assistant(volume), is_daemon=True)
            for volume in self._volumes.values()
            if "persistentVolumeClaim" in volume
        ]
        templates = list_staged_templates(
            self._run, WorkflowStep(parts=[*assistants, root]), self._budget
        )
        self._report_shared_nodes(templates)
        return templates

    def _expand_tasks(self, key: str) -> WorkflowStep:
        tasks = {task.get_text("name"): task for task in self._pipeline.list_objects(key)}
        producers = {name: _RESULT.findall(json.dumps(task.data)) for name, task in tasks.items()}
        # A `finally` task can use the results of the other tasks, which have finished by then.
        graph = {
            name: [*task.list_texts("runAfter"), *producers[name]] if key == "tasks" else []
            for name, task in tasks.items()
        }
        steps: dict[str, WorkflowStep] = {}
        for name in sort_tasks(graph, self._pipeline, key):
            self._fates[name] = _TaskFate.UNKNOWN
            try:
                steps[name] = self._expand_task(tasks[name], graph[name], producers[name])
            except CannotTell as error:
                self._context.unknown_parts.append(f"task {name[:253]}: {error}")
                steps[name] = WorkflowStep(is_pause=True)
            steps[name].after = [steps[earlier] for earlier in dict.fromkeys(graph[name])]
        return WorkflowStep(parts=list(steps.values()))

    def _expand_task(self, task: Fields, parents: list[str], producers: list[str]) -> WorkflowStep:
        """Return the runs of a pipeline task, and record the task's fate as soon as it is known."""
        name = task.get_text("name")
        self._context.report_unknown_fields(task, _KNOWN_TASK_FIELDS)
        fates = {self._fates.get(earlier, _TaskFate.UNKNOWN) for earlier in (*parents, *producers)}
        lacks_results = any(self._fates.get(each) is _TaskFate.GUARDED for each in producers)
        if not lacks_results and not evaluate_when(task, self._parameters):
            self._fates[name] = _TaskFate.GUARDED
            return WorkflowStep()
        if lacks_results or _TaskFate.SKIPPED in fates:
            self._fates[name] = _TaskFate.SKIPPED
            return WorkflowStep()
        if _TaskFate.UNKNOWN in fates:
            raise CannotTell("it follows a task that may be skipped")
        combinations = list_combinations(task, self._parameters, self._budget)
        self._fates[name] = _TaskFate.RUNS if combinations else _TaskFate.SKIPPED
        if task.has("pipelineRef") or task.has("pipelineSpec"):
            raise CannotTell("it runs another pipeline, which mcs does not follow")
        spec, metadata = _find_definition(task, "task", self._run, self._context)
        task_run = self._describe_task_run(task, spec, metadata)
        pod_fields = build_task_pod_fields(task_run, self._context)
        values, defaults = self._parameters.evaluate_list(task), read_parameters(spec, "default")
        runs, different = [], set[str]()
        for combination in combinations:
            parameters = self._parameters.add(
                combination | values, defaults, inherit=task.has("taskSpec")
            )
            pod = build_task_pod(self._run, name, pod_fields, parameters)
            if (text := json.dumps((pod.metadata, pod.spec))) not in different:
                different.add(text)
                self._budget.count_different_pod()
            runs.append(WorkflowStep(pod=pod))
        return WorkflowStep(parts=runs)

    def _describe_task_run(self, task: Fields, spec: Fields, metadata: Fields) -> TektonTaskRun:
        name = task.get_text("name")
        overrides = self._overrides.get(name, Fields({}, self._run.title))
        self._context.report_unknown_fields(overrides, _KNOWN_OVERRIDE_FIELDS)
        own = _read_pod_fields(overrides)
        # A task's own fields replace those of the run, except that volumes are merged by name.
        volumes = apply_strategic_merge(
            {"volumes": self._pod_fields.data.get("volumes")},
            {"volumes": own.data.get("volumes") or []},
        )
        used = [
            binding.get_text("workspace") or binding.get_text("name")
            for binding in task.list_objects("workspaces")
        ]
        # An inline task can use the workspaces of the run without declaring them.
        if task.has("taskSpec"):
            bound = {binding.get_text("name") for binding in task.list_objects("workspaces")}
            used += [each for each in _list_used_workspaces(spec) if each not in bound]
        layers = (metadata, self._metadata, self._run.metadata, overrides.get_object("metadata"))
        labels = {f"{_GROUP}/pipelineRun": self._run.unique_name, f"{_GROUP}/pipelineTask": name}
        return TektonTaskRun(
            task=spec,
            metadata=merge_metadata(*layers, labels=labels),
            overrides=overrides,
            pod_fields=Fields(self._pod_fields.data | own.data | volumes, own.title, own.path),
            volumes=[self._volumes[each] for each in dict.fromkeys(used) if each in self._volumes],
        )

    def _build_assistant(self, volume: Json) -> PodTemplate:
        fields = build_assistant_fields(self._run, self._pod_fields, volume)
        return build_task_pod(self._run, "affinity-assistant", fields, self._parameters)

    def _report_shared_nodes(self, templates: list[PodTemplate]) -> None:
        """Report concurrent tasks that request resources, if a claim forces them onto one node."""
        users = Counter[tuple[int, str]]()
        for template in templates:
            containers = get_list(template.spec, "containers")
            if any(any(get_dict(each, "resources").values()) for each in containers):
                for volume in get_list(template.spec, "volumes"):
                    if claim := get_dict(volume, "persistentVolumeClaim").get("claimName"):
                        users[template.stage, str(claim)] += template.pods
        # The count includes Tekton's affinity assistant pod, so two tasks give a count of three.
        if any(count > 2 for count in users.values()):
            self._context.unknown_parts.append(
                "Tekton runs the tasks that share a workspace's claim on one node, and mcs does "
                "not check whether they fit there together"
            )


def _find_definition(
    holder: Fields, kind: str, run: ManifestObject, context: RuleContext
) -> tuple[Fields, Fields]:
    """Return the spec and the metadata of the task or pipeline that `holder` runs.

    `kind` is `task` or `pipeline`. The definition is either inline in `holder`, or a separate
    object in the manifest.
    """
    if holder.has(f"{kind}Spec"):
        spec = holder.get_object(f"{kind}Spec")
        reference, metadata = spec, spec.get_object("metadata")
    else:
        reference = holder.get_object(f"{kind}Ref", required=True)
    if reference.get_text("apiVersion") and reference.get_text("kind"):
        raise CannotTell(
            f"another controller runs the custom task {reference.get_text('kind')[:60]}"
        )
    if reference.has("resolver") or reference.has("bundle"):
        raise CannotTell(f"a remote resolver provides its {kind}: put the {kind} in the manifest")
    if not holder.has(f"{kind}Spec"):
        name, wanted, namespace = reference.get_text("name"), kind.capitalize(), None
        if reference.get_text("kind") == "ClusterTask":
            wanted = "ClusterTask"
        else:
            namespace = run.namespace
        if (found := context.objects.find((_GROUP, wanted), name, namespace)) is None:
            raise CannotTell(f"{wanted}/{name[:253]} is not in the manifest: pass it too")
        spec, metadata = found.spec, found.metadata
    context.objects.budget.count_characters(len(json.dumps(spec.data)))
    return spec, metadata


def _create_parameters(run: ManifestObject, spec: Fields, context: RuleContext) -> TektonParameters:
    prefix = "context.taskRun" if run.kind == "TaskRun" else "context.pipelineRun"
    variables = {
        f"{prefix}.name": run.unique_name,
        f"{prefix}.namespace": run.namespace,
        f"{prefix}.uid": run.uid,
    }
    for holder, is_bound in ((spec, "false"), (run.spec, "true")):
        for workspace in holder.list_objects("workspaces"):
            variables[f"workspaces.{workspace.get_text('name')}.bound"] = is_bound
    empty = TektonParameters(ChainMap(), variables, context.objects.budget)
    return empty.add(empty.evaluate_list(run.spec), read_parameters(spec, "default"))


def _read_pod_fields(holder: Fields) -> Fields:
    template = get_renamed_object(holder, "podTemplate", "taskPodTemplate")
    fields = {key: value for key, value in template.data.items() if value is not None}
    if account := holder.get_text("serviceAccountName") or holder.get_text(
        "taskServiceAccountName"
    ):
        fields["serviceAccountName"] = account
    return Fields(fields, template.title, template.path)


def _list_workspace_volumes(
    run: ManifestObject, parameters: TektonParameters, context: RuleContext
) -> dict[str, Json]:
    """Return a volume for each workspace of a run, and report the claims that the run creates."""
    volumes: dict[str, Json] = {}
    for number, declared in enumerate(run.spec.list_objects("workspaces")):
        binding = parameters.substitute(declared)
        name = binding.get_text("name")
        source = {key: binding.data[key] for key in _VOLUME_SOURCES if binding.has(key)}
        if binding.has("volumeClaimTemplate"):
            claim = f"{run.unique_name}-{name}"[:253]
            spec = binding.get_object("volumeClaimTemplate").get_object("spec").data
            require_known_value("volumeClaimTemplate", spec.get("resources"), UNKNOWN)
            source = create_claim_volume(f"ws-{number}", claim, spec, context)
        volumes[name] = {"name": f"ws-{number}", **source}
    return volumes


def _list_used_workspaces(task: Fields) -> list[str]:
    containers = task.list_objects("steps") + task.list_objects("sidecars")
    isolated = [each for container in containers for each in container.list_objects("workspaces")]
    return [*_WORKSPACE.findall(json.dumps(task.data)), *(w.get_text("name") for w in isolated)]


def _will_create_pods(run: ManifestObject, context: RuleContext) -> bool:
    """Return whether a run is going to create pods, and otherwise add a note with the reason."""
    if run.get_object("status").has("completionTime"):
        context.notes.append(FINISHED_NOTE)
        return False
    if status := context.get_spec(run, _KNOWN_RUN_FIELDS[run.kind]).get_text("status"):
        if status.endswith("RunFinally"):
            raise CannotTell("it is being stopped, so its remaining tasks depend on the run")
        context.notes.append(f"its spec.status is {status[:60]}, so it creates no pods now")
        return False
    limit_ranges = context.objects.list_objects(("", "LimitRange"))
    if any(each.namespace == run.namespace for each in limit_ranges):
        raise CannotTell("Tekton applies a LimitRange in its own way, which mcs does not follow")
    return True


def _expand_task_run(run: ManifestObject, context: RuleContext) -> list[PodTemplate]:
    if not _will_create_pods(run, context):
        return []
    spec, metadata = _find_definition(run.spec, "task", run, context)
    parameters = _create_parameters(run, spec, context)
    task_run = TektonTaskRun(
        task=spec,
        metadata=merge_metadata(metadata, run.metadata),
        overrides=run.spec,
        pod_fields=_read_pod_fields(run.spec),
        volumes=list(_list_workspace_volumes(run, parameters, context).values()),
    )
    return [build_task_pod(run, "", build_task_pod_fields(task_run, context), parameters)]


def _expand_pipeline_run(run: ManifestObject, context: RuleContext) -> list[PodTemplate]:
    if not _will_create_pods(run, context):
        return []
    templates = _PipelineExpansion(run, context).list_templates()
    if not templates and not context.unknown_parts:
        context.notes.append("none of its tasks runs a pod")
    return templates


def _note_definition(item: ManifestObject, context: RuleContext) -> list[PodTemplate]:
    runs = ("PipelineRun",) if item.kind == "Pipeline" else ("TaskRun", "PipelineRun")
    report_definition(item, runs, _DEFINITIONS, context)
    return []


RULES: Final[RuleTable] = {
    (_GROUP, "TaskRun"): _expand_task_run,
    (_GROUP, "PipelineRun"): _expand_pipeline_run,
    (_GROUP, "Task"): _note_definition,
    (_GROUP, "ClusterTask"): _note_definition,
    (_GROUP, "Pipeline"): _note_definition,
    (_GROUP, "StepAction"): create_no_pods,
    (_GROUP, "VerificationPolicy"): create_no_pods,
}
