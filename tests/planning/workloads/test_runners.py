"""Tests of the runner pods that GitHub's Actions Runner Controller creates."""

import pytest

from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.workflow_manifests import (
    ELECT,
    build_object,
    find_pods,
    is_elected,
    list_claims,
    list_stages,
    list_stages_and_reasons,
    observe,
)


def scale_set(spec="", container="", **metadata):
    """Return an AutoscalingRunnerSet."""
    template = f"template: {{spec: {{containers: [{{name: runner, image: i, {container}}}]}}}}"
    return build_object(
        "actions.github.com/v1alpha1", "AutoscalingRunnerSet", f"{{{template}, {spec}}}", **metadata
    )


def legacy(kind, spec):
    """Return an object of the legacy controller."""
    return build_object("actions.summerwind.dev/v1alpha1", kind, f"{{{spec}}}")


@pytest.mark.parametrize(
    ("spec", "stages"),
    [("minRunners: 3, maxRunners: 50", [{"": 3}]), ("", [{"": 1}]), ("maxRunners: 0", [])],
)
def test_a_scale_set_counts_its_minimum_or_the_runner_for_the_first_job(spec, stages):
    assert list_stages(scale_set(spec)) == stages


def test_a_scale_set_notes_that_it_can_grow():
    assert "up to 50" in find_workloads([scale_set("maxRunners: 50")]).notes[0].text


def test_the_annotations_of_a_scale_set_do_not_reach_its_runners():
    assert not is_elected(find_pods(scale_set(annotations={ELECT: ""}))[""])
    passed_on = scale_set(f"ephemeralRunnerMetadata: {{annotations: {{{ELECT}: ''}}}}")
    assert is_elected(find_pods(passed_on)[""])


@pytest.mark.parametrize(
    "runners",
    [
        scale_set(container="env: [{name: ACTIONS_RUNNER_CONTAINER_HOOKS, value: v}]"),
        legacy("Runner", "containerMode: kubernetes"),
        legacy("RunnerSet", "containerMode: kubernetes"),
    ],
)
def test_the_job_pods_of_the_kubernetes_container_mode_are_reported(runners):
    stages, (reason,) = list_stages_and_reasons(runners)
    assert stages == [{"": 1}]
    assert "more pods" in reason


@pytest.mark.parametrize(
    ("setting", "millicores"),
    [
        ("", 3000),
        ("dockerEnabled: false", 1000),
        ("dockerdWithinRunnerContainer: true", 1000),
        ("sidecarContainers: [{name: s, image: i, resources: {requests: {cpu: 4}}}]", 7000),
        ("containers: [{name: runner, resources: {requests: {cpu: 8}}}, {name: docker}]", 10000),
    ],
)
def test_a_legacy_runner_adds_up_its_runner_docker_and_sidecar_containers(setting, millicores):
    resources = "resources: {requests: {cpu: 1}}, dockerdContainerResources: {limits: {cpu: 2}}"
    spec = f"replicas: 4, template: {{spec: {{{resources}, {setting}}}}}"
    pod = find_pods(legacy("RunnerDeployment", spec))[""]
    assert (pod.pods, observe(pod).requests) == (4, {"cpu": millicores})


def test_a_legacy_autoscaler_replaces_the_replicas_with_its_minimum():
    autoscaler = legacy(
        "HorizontalRunnerAutoscaler", "scaleTargetRef: {kind: RunnerSet, name: x}, minReplicas: 2"
    )
    assert list_stages(legacy("RunnerSet", "replicas: 9"), autoscaler) == [{"": 2}]
    assert "not in the manifest" in list_stages_and_reasons(autoscaler)[1][0]


def test_the_runners_of_a_runner_set_need_its_claims():
    runners = legacy("RunnerSet", "volumeClaimTemplates: [{metadata: {name: cache}, spec: {}}]")
    assert len(list_claims(find_pods(runners)[""])) == 1
