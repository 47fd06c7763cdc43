"""The pods that the objects of GitHub's Actions Runner Controller create.

Runners that scale with the queue of CI jobs may have no pod at first. The rules then count the one
runner that the first job needs, because that runner must be able to start.

Sources: controllers/actions.github.com/resourcebuilder.go, and runner_controller.go and
runnerset_controller.go in controllers/actions.summerwind.net, in
github.com/actions/actions-runner-controller.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.errors import CannotTell
from mcs.kubernetes.json_data import Json
from mcs.planning.workloads.manifest_objects import Fields, ManifestObject
from mcs.planning.workloads.rules import RuleContext, RuleTable, check_pod_count
from mcs.planning.workloads.step_pods import merge_metadata
from mcs.planning.workloads.templates import PodTemplate, build_template
from mcs.planning.workloads.volume_claims import add_claims_of_pods

_GROUP: Final = "actions.github.com"
_LEGACY_GROUP: Final = "actions.summerwind.dev"
_KNOWN_SCALE_SET_FIELDS: Final = """autoscalingListener ephemeralRunnerConfigSecretMetadata
    ephemeralRunnerMetadata ephemeralRunnerSetMetadata githubConfigSecret githubConfigUrl
    githubServerTLS listenerConfigSecretMetadata listenerMetrics listenerRoleBindingMetadata
    listenerRoleMetadata listenerServiceAccountMetadata listenerTemplate maxRunners minRunners proxy
    runnerGroup runnerScaleSetLabels runnerScaleSetName template vaultConfig"""
_LEGACY_POD_FIELDS: Final = (
    "affinity",
    "automountServiceAccountToken",
    "imagePullSecrets",
    "initContainers",
    "nodeSelector",
    "priorityClassName",
    "runtimeClassName",
    "serviceAccountName",
    "tolerations",
    "topologySpreadConstraints",
    "volumes",
)
_JOB_PODS: Final = "in the kubernetes container mode, each CI job creates more pods"


def _count_scaled_runners(minimum: int, maximum: int | None, context: RuleContext) -> int:
    runners = max(minimum, 1) if maximum is None else min(max(minimum, 1), maximum)
    if runners and (runners != minimum or runners != maximum):
        counted = "its minimum number of runners" if minimum else "the runner for the first job"
        limit = "" if maximum is None else f", up to {maximum:,}"
        context.notes.append(
            f"it adds a runner for each CI job{limit}, but mcs counts only {counted}"
        )
    return runners


def _expand_scale_set(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    spec = context.get_spec(item, _KNOWN_SCALE_SET_FIELDS)
    runners = _count_scaled_runners(
        spec.get_count("minRunners", 0), spec.get_count("maxRunners", None), context
    )
    context.notes.append("mcs does not count its listener pod, which runs beside the controller")
    template = spec.get_object("template", required=True)
    for container in template.get_object("spec").list_objects("containers"):
        names = {variable.get_text("name") for variable in container.list_objects("env")}
        if "ACTIONS_RUNNER_CONTAINER_HOOKS" in names:
            context.unknown_parts.append(_JOB_PODS)
    # The runners inherit the labels of the scale set, but not its annotations.
    metadata = merge_metadata(
        Fields({"labels": item.metadata.get_texts("labels")}, item.title),
        spec.get_object("ephemeralRunnerSetMetadata"),
        spec.get_object("ephemeralRunnerMetadata"),
        template.get_object("metadata"),
    )
    fields = Fields(template.data | {"metadata": metadata}, template.title, template.path)
    yield build_template(item, fields, runners)


def _count_legacy_runners(item: ManifestObject, context: RuleContext) -> int:
    for autoscaler in context.objects.list_objects((_LEGACY_GROUP, "HorizontalRunnerAutoscaler")):
        context.objects.budget.count_characters(10)
        if _find_target(autoscaler, context) is item:
            spec = autoscaler.spec
            return _count_scaled_runners(
                spec.get_count("minReplicas", 1), spec.get_count("maxReplicas", None), context
            )
    return item.spec.get_count("replicas", 1)


def _find_target(autoscaler: ManifestObject, context: RuleContext) -> ManifestObject | None:
    target = autoscaler.spec.get_object("scaleTargetRef")
    kind = (_LEGACY_GROUP, target.get_text("kind", "RunnerDeployment"))
    return context.objects.find(kind, target.get_text("name"), autoscaler.namespace)


def _check_autoscaler(item: ManifestObject, context: RuleContext) -> list[PodTemplate]:
    if _find_target(item, context) is None:
        raise CannotTell("the runners that it scales are not in the manifest: pass them too")
    return []


def _complete_containers(containers: list[Fields], settings: Fields, context: RuleContext) -> Json:
    """Return the containers of a legacy runner, with those that the controller adds."""
    uses_job_pods = settings.get_text("containerMode") == "kubernetes"
    if uses_job_pods:
        context.unknown_parts.append(_JOB_PODS)
    by_name: Json = {"runner": {"name": "runner"}}
    if _has_docker_container(settings):
        by_name["docker"] = {"name": "docker"}
    for container in containers:
        name = container.get_text("name")
        if not (uses_job_pods and name == "docker"):
            by_name[name] = container.data
    return {"containers": list(by_name.values())}


def _has_docker_container(settings: Fields) -> bool:
    return (
        settings.get_flag("dockerEnabled", default=True)
        and not settings.get_flag("dockerdWithinRunnerContainer")
        and settings.get_text("containerMode") != "kubernetes"
    )


def _build_legacy_runners(
    item: ManifestObject, runner: Fields, pods: int, context: RuleContext
) -> PodTemplate:
    """Return the pods for a Runner, or for the template of a Runner."""
    settings = runner.get_object("spec")
    # The controller applies the Runner's resources only to the declared containers, or to its
    # default containers if none are declared. Containers that it adds later do not get them.
    names = ("runner", "docker") if _has_docker_container(settings) else ("runner",)
    declared = settings.list_objects("containers") or [
        Fields({"name": name}, item.title) for name in names
    ]
    containers = []
    for container in declared:
        key = {"runner": "resources", "docker": "dockerdContainerResources"}.get(
            container.get_text("name"), ""
        )
        own = {
            kind: amounts
            for kind, amounts in container.get_object("resources").data.items()
            if amounts
        }
        resources = settings.get_object(key).data | own
        containers.append(Fields(container.data | {"resources": resources}, item.title))
    containers += settings.list_objects("sidecarContainers")
    spec = {key: settings.data[key] for key in _LEGACY_POD_FIELDS if settings.has(key)}
    spec |= {"restartPolicy": "Never", **_complete_containers(containers, settings, context)}
    fields = Fields(
        {"metadata": runner.data.get("metadata"), "spec": spec}, item.title, runner.path
    )
    return build_template(item, fields, pods)


def _expand_runner(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    yield _build_legacy_runners(item, item, 1, context)


def _expand_runner_deployment(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    template = item.spec.get_object("template", required=True)
    yield _build_legacy_runners(item, template, _count_legacy_runners(item, context), context)


def _expand_runner_set(item: ManifestObject, context: RuleContext) -> Iterator[PodTemplate]:
    template = item.spec.get_object("template")
    declared = template.get_object("spec")
    containers = _complete_containers(declared.list_objects("containers"), item.spec, context)
    spec = {"restartPolicy": "Never", **declared.data, **containers}
    fields = Fields(template.data | {"spec": spec}, item.title, template.path)
    pods = build_template(item, fields, _count_legacy_runners(item, context))
    check_pod_count(pods.pods)
    # Each runner is a StatefulSet with one pod, whose name the controller generates.
    names = [f"{item.name[:200]}-{number}-0" for number in range(pods.pods)]
    yield add_claims_of_pods(pods, item.spec, names, context)


RULES: Final[RuleTable] = {
    (_GROUP, "AutoscalingRunnerSet"): _expand_scale_set,
    (_LEGACY_GROUP, "HorizontalRunnerAutoscaler"): _check_autoscaler,
    (_LEGACY_GROUP, "Runner"): _expand_runner,
    (_LEGACY_GROUP, "RunnerDeployment"): _expand_runner_deployment,
    (_LEGACY_GROUP, "RunnerReplicaSet"): _expand_runner_deployment,
    (_LEGACY_GROUP, "RunnerSet"): _expand_runner_set,
}
