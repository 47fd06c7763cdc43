"""Tests of the pods that Tekton creates for TaskRuns and PipelineRuns."""

import pytest

from mcs.errors import BadManifest
from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.workflow_manifests import (
    ELECT,
    GPU,
    build_object,
    find_pods,
    is_elected,
    list_claims,
    list_stages,
    list_stages_and_reasons,
    observe,
)

INLINE = "taskSpec: {steps: [{image: i}]}"
TWO_STEPS = """taskSpec:
  stepTemplate: {computeResources: {requests: {cpu: 1, memory: 10}}}
  steps: [{name: a, image: i}, {name: b, image: i, computeResources: {requests: {cpu: 2}}}]
  sidecars: [{name: s, image: i, computeResources: {requests: {cpu: 100m}}}]
"""


def tekton(kind, spec, **metadata):
    """Return a Tekton object."""
    return build_object("tekton.dev/v1", kind, spec, **metadata)


def pipeline_run(*tasks, run="", pipeline=""):
    """Return a PipelineRun. A task without a `taskRef` or `taskSpec` gets one simple step."""
    listed = ", ".join(
        f"{{{task}}}" if "Ref" in task or "Spec" in task else f"{{{task}, {INLINE}}}"
        for task in tasks
    )
    return tekton("PipelineRun", f"{{{run} pipelineSpec: {{{pipeline} tasks: [{listed}]}}}}")


@pytest.mark.parametrize(
    ("overrides", "requests"),
    [
        ("", {"cpu": 3100, "memory": 20}),
        (
            "stepSpecs: [{name: a, computeResources: {requests: {cpu: 5}}}]",
            {"cpu": 7100, "memory": 20},
        ),
        (
            "sidecarSpecs: [{name: s, computeResources: {requests: {cpu: 1}}}]",
            {"cpu": 4000, "memory": 20},
        ),
        ("computeResources: {requests: {cpu: 8}}", {"cpu": 8100}),
        # With only limits, Tekton removes a step's own requests, so the whole limit is requested.
        ("computeResources: {limits: {cpu: 8}}", {"cpu": 16100}),
        # Tekton gives each step the whole limit, which then becomes the step's request.
        (
            f"computeResources: {{requests: {{cpu: 8}}, limits: {{{GPU}: 1}}}}",
            {"cpu": 8100, GPU: 2},
        ),
    ],
)
def test_the_requests_of_steps_and_sidecars_add_up(overrides, requests):
    assert observe(find_pods(tekton("TaskRun", TWO_STEPS + overrides))[""]).requests == requests


def test_task_level_limits_alone_are_divided_among_the_steps():
    run = "{computeResources: {limits: {cpu: 3}}, taskSpec: {steps: [{image: i}, {image: i}]}}"
    assert observe(find_pods(tekton("TaskRun", run))[""]).requests == {"cpu": 3000}


def test_the_field_names_of_v1beta1_are_read():
    run = pipeline_run(
        "name: t, taskSpec: {steps: [{name: s, image: i, resources: {requests: {cpu: 2}}}]}",
        run="""serviceAccountName: ci, podTemplate: {priorityClassName: low},
            taskRunSpecs: [{pipelineTaskName: t, taskPodTemplate: {nodeSelector: {k: v}},
              stepOverrides: [{name: s, resources: {requests: {memory: 5}}}]}],""",
    ) | {"apiVersion": "tekton.dev/v1beta1"}
    pod = find_pods(run)["t"]
    assert observe(pod).requests == {"cpu": 2000, "memory": 5}
    fields = ("serviceAccountName", "priorityClassName", "nodeSelector")
    assert [pod.spec[key] for key in fields] == ["ci", "low", {"k": "v"}]


def test_tasks_wait_for_run_after_and_for_results_and_finally_tasks_come_last():
    run = pipeline_run(
        "name: d, when: [{input: a, operator: in, values: [a]}], runAfter: [b, c]",
        "name: a",
        "name: b, runAfter: [a]",
        "name: c, params: [{name: p, value: $(tasks.a.results.r)}]",
        pipeline=f"finally: [{{name: e, {INLINE}}}],",
    )
    assert list_stages(run) == [{"a": 1}, {"b": 1, "c": 1}, {"d": 1}, {"e": 1}]


@pytest.mark.parametrize(
    ("matrix", "pods"),
    [
        ("params: [{name: a, value: [x, z]}, {name: b, value: '$(params.list[*])'}]", 6),
        ("params: [{name: a, value: [x, '$(params.list[*])']}]", 4),
        ("include: [{params: [{name: a, value: x}]}, {params: [{name: a, value: z}]}]", 2),
        (
            """params: [{name: a, value: [x, z]}], include: [{params: [{name: a, value: x}]},
            {params: [{name: b, value: all}]}, {params: [{name: a, value: new}]}]""",
            3,
        ),
    ],
)
def test_a_matrix_runs_one_pod_for_each_combination(matrix, pods):
    defaults = "params: [{name: list, default: [p, q, r]}],"
    run = pipeline_run(f"name: t, matrix: {{{matrix}}}", pipeline=defaults)
    assert list_stages(run) == [{"t": pods}]


def test_a_matrix_parameter_can_select_nodes():
    run = pipeline_run(
        "name: t, matrix: {params: [{name: arch, value: [amd64, arm64]}]}",
        run="taskRunTemplate: {podTemplate: {nodeSelector: {arch: $(params.arch)}}},",
    )
    selectors = [each.spec["nodeSelector"] for each in find_workloads([run]).templates]
    assert selectors == [{"arch": "amd64"}, {"arch": "arm64"}]


def test_a_guarded_task_skips_only_the_tasks_that_need_its_results():
    run = pipeline_run(
        "name: a, when: [{input: $(params.go), operator: notin, values: [never]}]",
        "name: b, runAfter: [a]",
        "name: c, params: [{name: p, value: $(tasks.a.results.r)}]",
        "name: d, runAfter: [c]",
        run="params: [{name: go, value: never}],",
        pipeline="params: [{name: go, default: always}],",
    )
    assert list_stages(run) == [{"b": 1}]


@pytest.mark.parametrize("holder", ["run", "pipeline", "task", "overrides"])
def test_the_elect_annotation_reaches_the_pod_from_each_object(holder):
    def annotate(name):
        return {ELECT: ""} if holder == name else {}

    overrides = {"pipelineTaskName": "t", "metadata": {"annotations": annotate("overrides")}}
    run = tekton("PipelineRun", "pipelineRef: {name: x}", annotations=annotate("run"))
    run["spec"]["taskRunSpecs"] = [overrides]
    pipeline = "tasks: [{name: t, taskRef: {name: x}}]"
    pods = find_pods(
        run,
        tekton("Pipeline", pipeline, annotations=annotate("pipeline")),
        tekton("Task", "steps: [{image: i}]", annotations=annotate("task")),
    )
    assert is_elected(pods["t"])


def test_a_workspace_on_a_claim_reaches_its_tasks_and_adds_an_affinity_assistant():
    run = pipeline_run(
        "name: bound, workspaces: [{name: own, workspace: w}]",
        "name: propagated, taskSpec: {steps: [{image: i, script: ls $(workspaces.w.path)}]}",
        "name: free",
        run="workspaces: [{name: w, volumeClaimTemplate: {spec: {}}}],",
    )
    assert {role: list_claims(pod) for role, pod in find_pods(run).items()} == {
        "affinity-assistant": ["x-w"],
        "bound": ["x-w"],
        "propagated": ["x-w"],
        "free": [],
    }
    assert not find_workloads([run]).skipped


def test_mcs_cannot_tell_whether_tasks_with_requests_fit_on_the_node_of_their_workspace():
    task = (
        "workspaces: [{name: w}], "
        "taskSpec: {steps: [{image: i, computeResources: {requests: {cpu: 60}}}]}"
    )
    volume = "workspaces: [{name: w, volumeClaimTemplate: {spec: {}}}],"
    parallel = pipeline_run(f"name: a, {task}", f"name: b, {task}", run=volume)
    serial = pipeline_run(f"name: a, {task}", f"name: b, runAfter: [a], {task}", run=volume)

    assert "on one node" in find_workloads([parallel]).skipped[0].reason
    assert not find_workloads([serial]).skipped


def test_a_condition_can_test_whether_an_optional_workspace_is_bound():
    run = pipeline_run(
        "name: a, when: [{input: $(workspaces.w.bound), operator: in, values: ['true']}]",
        "name: b, when: [{input: $(workspaces.w.bound), operator: in, values: ['false']}]",
        pipeline="workspaces: [{name: w, optional: true}],",
    )
    assert list_stages(run) == [{"b": 1}]


@pytest.mark.parametrize(
    ("task", "reason"),
    [
        ("taskRef: {resolver: git}", "remote resolver"),
        ("taskRef: {name: elsewhere}", "Task/elsewhere is not in the manifest"),
        ("taskRef: {apiVersion: example.dev/v1, kind: Wait}", "custom task Wait"),
        ("pipelineRef: {name: p}", "another pipeline"),
        ("when: [{input: $(tasks.a.results.r), operator: in, values: [x]}]", "results.r"),
        ("when: [{cel: '1 == 1'}]", "CEL"),
        ("matrix: {params: [{name: p, value: '$(tasks.a.results.r[*])'}]}", "matrix"),
    ],
)
def test_a_task_that_mcs_cannot_follow_is_reported_and_the_others_are_counted(task, reason):
    stages, (reported,) = list_stages_and_reasons(pipeline_run("name: a", f"name: b, {task}"))
    assert stages == [{"a": 1}]
    assert reason in reported


def test_misplaced_limits_and_a_task_without_a_run_are_reported():
    run = tekton("TaskRun", "taskSpec: {steps: [{image: i, limits: {cpu: 1}}]}")
    assert "steps[0].limits" in list_stages_and_reasons(run)[1][0]
    assert "pass a TaskRun" in list_stages_and_reasons(tekton("Task", "steps: [{image: i}]"))[1][0]


def test_a_run_beside_a_limit_range_is_reported():
    limits = build_object("v1", "LimitRange", "limits: []")
    assert "LimitRange" in list_stages_and_reasons(tekton("TaskRun", INLINE), limits)[1][0]


def test_pending_and_finished_runs_create_no_pods():
    assert list_stages(pipeline_run("name: a", run="status: PipelineRunPending,")) == []
    status = {"conditions": [{"type": "Succeeded", "status": "False"}], "completionTime": "t"}
    assert list_stages(tekton("TaskRun", INLINE) | {"status": status}) == []


@pytest.mark.parametrize(
    ("task", "problem"),
    [
        ("runAfter: [t]", "has a cycle"),
        ("runAfter: [z]", "has no task 'z'"),
        ("taskSpec: {}", "steps is missing"),
        (
            f"matrix: {{params: {[{'name': f'p{n}', 'value': ['a', 'b']} for n in range(40)]}}}",
            "steps once",
        ),
    ],
    ids=["cycle", "unknown task", "no steps", "huge matrix"],
)
def test_an_invalid_or_huge_pipeline_is_refused(task, problem):
    with pytest.raises(BadManifest, match=problem):
        find_workloads([pipeline_run(f"name: t, {task}")])
