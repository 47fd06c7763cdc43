"""Argo task results get a unique name in the target, and their original name in the source."""

import json

import msgspec
import pytest

from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.objects.task_results import (
    ArgoTaskResult,
    build_argo_result_for_source,
    extract_argo_task_result,
    get_task_result_name,
    list_task_result_dependencies,
)
from mcs.kubernetes.pods.delegate import build_delegate_manifest
from mcs.names import Keys, PodKey

NODE_ID = "workflows.argoproj.io/node-id"
INSTANCE = "workflows.argoproj.io/controller-instanceid"
WORKFLOW = "workflows.argoproj.io/workflow"
COMPLETED = "workflows.argoproj.io/report-outputs-completed"
OWNER = {
    "apiVersion": "argoproj.io/v1alpha1",
    "kind": "Workflow",
    "name": "w",
    "uid": "u-w",
}
WRITER = [
    {"name": "ARGO_WORKFLOW_NAME", "value": "w"},
    {"name": "ARGO_NODE_ID", "value": "w-1"},
    {"name": "SEES", "value": "$(ARGO_NODE_ID)"},
]
MAIN = [{"name": "ARGO_NODE_ID", "value": "w-1"}]


def step(labels=None, annotations=None):
    """Build a pod as Argo's controller creates it."""
    return {
        "metadata": {
            "name": "w-step-1",
            "namespace": "default",
            "annotations": {NODE_ID: "w-1"} if annotations is None else annotations,
            "labels": {WORKFLOW: "w"} | (labels or {}),
            "ownerReferences": [OWNER | {"controller": True, "blockOwnerDeletion": True}],
        },
        "spec": {
            "initContainers": [{"name": "init", "env": WRITER}],
            "containers": [{"name": "wait", "env": WRITER}, {"name": "main", "env": MAIN}],
        },
    }


def delegate(pod):
    return build_delegate_manifest(
        json.dumps(pod),
        keys=Keys(),
        source="c1",
        target="c2",
        pod=PodKey("default", "w-step-1"),
        uid="u",
        attempt=1,
        name="c1-default-w-step-1",
    )


def test_the_argo_executor_in_a_delegate_is_given_the_delegate_name_and_the_mcs_instance_id():
    made = delegate(step())

    assert made["metadata"]["labels"][INSTANCE] == "mcs"
    for container in (*made["spec"]["initContainers"], made["spec"]["containers"][0]):
        assert container["env"] == [
            WRITER[0],
            {"name": "ARGO_NODE_ID", "value": "c1-default-w-step-1"},
            WRITER[2],
            {"name": "ARGO_INSTANCE_ID", "value": "mcs"},
            {"name": "TRANSIENT_ERROR_PATTERN", "value": "failed calling webhook"},
        ]


def test_existing_retry_patterns_of_the_argo_executor_are_kept():
    pod = step()
    pod["spec"]["containers"][0]["env"] = [
        *WRITER,
        {"name": "TRANSIENT_ERROR_PATTERN", "value": "quota"},
    ]
    found = {each["name"]: each["value"] for each in delegate(pod)["spec"]["containers"][0]["env"]}
    assert found["TRANSIENT_ERROR_PATTERN"] == "quota|failed calling webhook"


def test_the_environment_of_the_main_container_of_an_argo_step_is_unchanged_in_the_delegate():
    assert delegate(step())["spec"]["containers"][1]["env"] == MAIN


def test_a_pod_that_writes_no_argo_task_results_gets_no_argo_settings_in_its_delegate():
    pod = step(annotations={})
    assert delegate(pod)["spec"]["containers"] == pod["spec"]["containers"]
    assert INSTANCE not in delegate(pod)["metadata"]["labels"]
    assert get_task_result_name(msgspec.convert(pod, Pod)) == ""


@pytest.mark.parametrize("env", [None, {}, "x", [1, None], [{"name": 3}], [{}]])
def test_a_malformed_env_field_of_an_argo_container_is_copied_unchanged_to_the_delegate_i8(env):
    pod = step()
    pod["spec"]["containers"][0]["env"] = env
    assert delegate(pod)["spec"]["containers"][0]["env"] == env


@pytest.mark.parametrize("instance", [{}, {INSTANCE: "blue"}])
def test_an_argo_task_result_in_the_source_gets_its_name_owner_and_instance_id_from_the_proxy(
    instance,
):
    proxy = msgspec.convert(step(instance), Pod)
    written = {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "WorkflowTaskResult",
        "metadata": {
            "name": "c1-default-w-step-1",
            "labels": {WORKFLOW: "w", COMPLETED: "true", INSTANCE: "mcs"},
            "ownerReferences": [{"kind": "Pod"}],
            "resourceVersion": "7",
        },
        "outputs": {"result": "42"},
    }

    assert build_argo_result_for_source(extract_argo_task_result(written), proxy) == {
        "apiVersion": "argoproj.io/v1alpha1",
        "kind": "WorkflowTaskResult",
        "metadata": {
            "name": "w-1",
            "namespace": "default",
            "labels": {WORKFLOW: "w", COMPLETED: "true"} | instance,
            "ownerReferences": [OWNER],
        },
        "outputs": {"result": "42"},
    }


def test_a_forged_argo_task_result_from_a_target_cannot_affect_another_workflow():
    proxy = msgspec.convert(step(), Pod)
    forged = ArgoTaskResult(
        labels={WORKFLOW: "other"}, fields={"kind": "Secret", "metadata": {"name": "x"}}
    )

    made = build_argo_result_for_source(forged, proxy)

    assert (made["kind"], made["metadata"]["name"]) == ("WorkflowTaskResult", "w-1")
    assert made["metadata"]["labels"] == {WORKFLOW: "w"}


def test_an_argo_step_requires_the_rbac_role_for_task_results_in_its_target():
    (needed,) = list_task_result_dependencies(msgspec.convert(step(), Pod))

    assert (needed.kind, needed.name) == ("Role", "mcs-results")
    assert list_task_result_dependencies(msgspec.convert(step(annotations={}), Pod)) == ()
