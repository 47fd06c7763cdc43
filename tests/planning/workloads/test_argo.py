"""Tests of how many pods an Argo workflow runs at the same time."""

import pytest

from mcs.errors import BadManifest
from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.workflow_manifests import (
    build_object,
    build_workflow,
    list_stages,
    list_stages_and_reasons,
)


def steps(text, spec="", template="", others=""):
    """Return a workflow whose main template has the given groups of steps."""
    main = f"{{name: main, {template} steps: {text}}}"
    return build_workflow(f"{{{spec} templates: [{main}, {others}]}}")


def dag(tasks, target=""):
    """Return a workflow whose main template is a DAG."""
    return build_workflow(
        f"templates: [{{name: main, dag: {{target: '{target}', tasks: [{tasks}]}}}}]"
    )


@pytest.mark.parametrize(
    ("loop", "pods"),
    [
        ("withItems: [1, two, {n: 3}]", 3),
        ("withSequence: {count: '16'}", 16),
        ("withSequence: {start: 5, end: 3}", 3),
        ("withSequence: {count: '{{workflow.parameters.n}}'}", 4),
        ("withParam: '[1, {{ workflow.parameters.n }}]'", 2),
        ("withItems: [x, z, x], when: '{{item}} == x'", 2),
        ("withItems: [{k: 1}, {k: 2}], when: '({{item.k}} != 1.0 && true) || a == b'", 1),
        ("withSequence: {count: 3, format: 'n%02d'}, when: '{{item}} != n01'", 2),
    ],
)
def test_a_loop_runs_one_pod_for_each_item(loop, pods):
    arguments = "arguments: {parameters: [{name: n, value: 4}]},"
    assert list_stages(steps(f"[[{{name: s, template: a, {loop}}}]]", arguments)) == [{"a": pods}]


def test_groups_of_steps_run_one_after_another():
    groups = "[[{name: s, template: a}], [{name: t, template: b}, {name: u, template: c}]]"
    assert list_stages(steps(groups)) == [{"a": 1}, {"b": 1, "c": 1}]


def test_parallelism_is_a_limit_and_not_a_count():
    assert list_stages(steps("[[{name: s, template: a}]]", "parallelism: 50,")) == [{"a": 1}]


@pytest.mark.parametrize(
    ("workflow", "outer", "inner", "pods"),
    [
        ("", "", "", 24),
        ("parallelism: 8,", "", "", 8),
        # The limit of a template counts its own steps, and not the pods inside these steps.
        ("", "parallelism: 2,", "", 12),
        ("", "", "parallelism: 2,", 8),
        ("", "parallelism: 2,", "parallelism: 3,", 6),
        ("", "", "synchronization: {mutexes: [{name: m}]},", 6),
    ],
)
def test_nested_loops_multiply_within_the_limit_of_each_level(workflow, outer, inner, pods):
    nested = (
        f"{{name: inner, {inner} steps: [[{{name: t, template: a, withSequence: {{count: 6}}}}]]}}"
    )
    groups = "[[{name: s, template: inner, withSequence: {count: 4}}]]"
    assert list_stages(steps(groups, workflow, outer, nested)) == [{"a": pods}]


def test_a_semaphore_in_the_manifest_limits_the_pods_of_a_template():
    lock = "synchronization: {semaphores: [{configMapKeyRef: {name: x, key: k}}]}"
    locked = f"{{name: d, container: {{image: i}}, {lock}}}"
    workflow = steps("[[{name: s, template: d, withSequence: {count: 6}}]]", others=locked)
    sizes = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "x"}, "data": {"k": "3"}}
    assert list_stages(workflow, sizes) == [{"d": 3}]
    assert "semaphore" in list_stages_and_reasons(workflow)[1][0]


DIAMOND = """
    {name: D, template: c, depends: "B && (C.Succeeded || C.Failed)"},
    {name: A, template: a},
    {name: B, template: b, dependencies: [A]},
    {name: C, template: b, depends: A},
"""


def test_the_tasks_of_a_dag_start_after_their_dependencies():
    assert list_stages(dag(DIAMOND)) == [{"a": 1}, {"b": 2}, {"c": 1}]


def test_a_dag_with_a_target_runs_only_that_task_and_its_ancestors():
    assert list_stages(dag(DIAMOND, target="B")) == [{"a": 1}, {"b": 1}]


def test_a_task_that_needs_the_success_of_a_skipped_task_is_omitted_with_its_descendants():
    tasks = """
        {name: A, template: a, when: "false"},
        {name: B, template: b, depends: A.Succeeded},
        {name: B2, template: b, depends: B},
        {name: C, template: c, depends: A},
    """
    assert list_stages(dag(tasks)) == [{"c": 1}]


def test_a_daemon_runs_until_the_template_that_started_it_ends():
    others = """
        {name: db, daemon: true, container: {image: i}},
        {name: inner, steps: [[{name: s, template: db}], [{name: t, template: a}]]}
    """
    groups = "[[{name: s, template: inner}], [{name: t, template: b}]]"
    assert list_stages(steps(groups, others=others)) == [{"db": 1}, {"db": 1, "a": 1}, {"b": 1}]


def test_exit_handlers_run_after_their_step_and_after_the_workflow():
    groups = "[[{name: s, template: a, withItems: [1, 2], hooks: {exit: {template: b}}}]]"
    assert list_stages(steps(groups, "onExit: c,")) == [{"a": 2}, {"b": 2}, {"c": 1}]


def test_a_suspend_step_has_no_pod():
    groups = "[[{name: s, template: pause}], [{name: t, inline: {container: {image: i}}}]]"
    assert list_stages(steps(groups, others="{name: pause, suspend: {}}")) == [{"t": 1}]


def test_arguments_override_the_defaults_of_inputs():
    inner = """{name: inner, inputs: {parameters: [{name: n, default: 2}]},
        steps: [[{name: t, template: a, withSequence: {count: "{{inputs.parameters.n}}"}}]]}"""
    groups = """[[{name: s, template: inner}], [{name: t, template: inner, withItems: [3, 4],
        arguments: {parameters: [{name: n, value: "{{item}}"}]}}]]"""
    assert list_stages(steps(groups, others=inner)) == [{"a": 2}, {"a": 7}]


LIBRARY = """
arguments: {parameters: [{name: n, value: 2}]}
templates:
- name: main
  steps: [[{name: s, template: c, withSequence: {count: "{{workflow.parameters.n}}"}}]]
"""


@pytest.mark.parametrize("kind", ["WorkflowTemplate", "ClusterWorkflowTemplate"])
def test_references_are_resolved_within_the_manifest(kind):
    library = build_workflow(LIBRARY, kind, "lib")
    reference = f"name: lib, clusterScope: {kind.startswith('Cluster')}"
    arguments = "arguments: {parameters: [{name: n, value: 5}]},"
    whole = build_object(
        "argoproj.io/v1alpha1", "Workflow", f"{{{arguments} workflowTemplateRef: {{{reference}}}}}"
    )
    one_step = steps(f"[[{{name: s, templateRef: {{{reference}, template: main}}}}]]", arguments)
    for workflow in (whole, one_step):
        assert list_stages(workflow, library) == [{"c": 5}]
        assert f"{kind}/lib is not in the manifest" in list_stages_and_reasons(workflow)[1][0]


def test_a_workflow_template_has_no_pods_and_is_reported_if_it_is_the_only_workload():
    library = build_workflow(LIBRARY, "WorkflowTemplate")
    stages, (reason,) = list_stages_and_reasons(library)
    assert stages == []
    assert "pass a Workflow too" in reason
    pod = build_object("v1", "Pod", "containers: [{name: c, image: i}]")
    assert list_stages(library, pod) == [{"": 1}]


@pytest.mark.parametrize(
    ("workflow", "field"),
    [
        (steps("[[{name: s, template: a, withItem: [1, 2]}]]"), "steps[0][0].withItem"),
        (steps("[[{name: s, template: a}]]", template="resources: {},"), "templates[3].resources"),
        (steps("[[{name: s, template: a}]]", "podMetaData: {},"), "spec.podMetaData"),
    ],
)
def test_a_misspelled_or_misplaced_field_is_reported(workflow, field):
    assert field in list_stages_and_reasons(workflow)[1][0]


def test_a_cron_workflow_counts_one_run_unless_it_is_suspended():
    cron = build_workflow(LIBRARY, "CronWorkflow")
    cron["spec"] = {"schedules": ["0 * * * *"], "workflowSpec": cron["spec"]}
    assert list_stages(cron) == [{"c": 2}]
    cron["spec"]["suspend"] = True
    assert list_stages(cron) == []


@pytest.mark.parametrize("phase", ["Succeeded", "Error"])
def test_a_finished_workflow_creates_no_pods(phase):
    assert list_stages(build_workflow(LIBRARY) | {"status": {"phase": phase}}) == []


@pytest.mark.parametrize(
    ("step", "reason"),
    [
        ("template: b, when: '{{steps.s.outputs.result}} == x'", "{{steps.s.outputs.result}}"),
        ("template: b, when: 'a =~ b'", "cannot evaluate the condition"),
        ("template: b, withParam: '{{steps.s.outputs.result}}'", "withParam"),
        ("template: b, withSequence: {count: '{{=1+1}}'}", "withSequence"),
        ("template: '{{steps.s.outputs.result}}'", "`template` depends"),
        ("template: main", "recursive"),
        ("inline: {http: {url: u}}", "agent pod"),
        ("inline: {suspend: {}}, hooks: {h: {template: b, expression: e}}", "hook h"),
    ],
)
def test_a_step_that_depends_on_the_run_is_reported_and_the_other_steps_are_counted(step, reason):
    groups = f"[[{{name: s, template: a}}], [{{name: t, {step}}}], [{{name: u, template: c}}]]"
    stages, (reported,) = list_stages_and_reasons(steps(groups))
    assert stages == [{"a": 1}, {"c": 1}]
    assert reason in reported


def test_a_task_that_runs_only_after_a_failure_is_reported():
    tasks = "{name: A, template: a}, {name: B, template: b, depends: A.Failed}"
    stages, (reason,) = list_stages_and_reasons(dag(tasks))
    assert stages == [{"a": 1}]
    assert "A.Failed" in reason


def test_a_task_after_a_conditional_task_is_counted_unless_it_needs_its_success():
    tasks = """{name: A, template: a, when: "{{workflow.status}} == x"},
        {name: B, template: b, depends: A}, {name: C, template: c, depends: A.Succeeded}"""
    stages, reasons = list_stages_and_reasons(dag(tasks))
    assert (stages, [each[:6] for each in reasons]) == ([{"b": 1}], ["step A", "step C"])


@pytest.mark.parametrize(
    ("kind", "reasons"), [("v1\\nkind: Secret", 0), ("batch/v1\\nkind: Job", 1)]
)
def test_a_resource_template_is_reported_if_its_object_may_have_pods(kind, reasons):
    resource = f'{{action: create, manifest: "apiVersion: {kind}"}}'
    stages, skipped = list_stages_and_reasons(
        build_workflow(f"templates: [{{name: main, resource: {resource}}}]")
    )
    assert (stages, len(skipped)) == ([{"main": 1}], reasons)


def test_a_daemon_that_takes_the_only_slot_is_reported():
    groups = "[[{name: s, inline: {daemon: true, container: {}}}], [{name: t, template: a}]]"
    assert "never start" in list_stages_and_reasons(steps(groups, "parallelism: 1,"))[1][0]


@pytest.mark.parametrize(
    ("workflow", "problem"),
    [
        (steps("[[{name: s, template: z}]]"), "has no such template"),
        (steps("[{name: s, template: a}]"), r"steps\[0\] is a mapping: use a list"),
        (steps("[[{name: s, template: a, withParam: '{}'}]]"), "is not a JSON list"),
        (steps("[[{name: s, template: a, withSequence: {count: x}}]]"), "not a whole number"),
        (dag("{name: A, template: a, depends: A}"), "has a cycle"),
        (dag("{name: A, template: a, depends: Z}"), "has no task 'Z'"),
    ],
)
def test_an_invalid_workflow_is_refused(workflow, problem):
    with pytest.raises(BadManifest, match=problem):
        find_workloads([workflow])


def test_the_limit_on_steps_applies_to_nested_loops_and_to_all_workflows_together(monkeypatch):
    monkeypatch.setattr("mcs.planning.workloads.expansion_budget.MAX_STEPS", 100)
    inner = "{name: inner, steps: [[{name: t, template: a, withSequence: {count: 10}}]]}"

    def nest(count, name):
        groups = f"[[{{name: s, template: inner, withSequence: {{count: {count}}}}}]]"
        return steps(groups, others=inner) | {"metadata": {"name": name}}

    assert list_stages(nest(5, "x")) == [{"a": 50}]
    for workflows in ([nest(10, "x")], [nest(5, "x"), nest(5, "y")], [nest(10**17, "x")]):
        with pytest.raises(BadManifest, match="more than 100 steps"):
            find_workloads(workflows)


def test_only_different_stages_count_against_the_limit_on_stages(monkeypatch):
    monkeypatch.setattr("mcs.planning.workloads.expansion_budget.MAX_STAGES", 1)
    serial = steps("[[{name: s, template: a, withSequence: {count: 9}}]]", "parallelism: 1,")
    assert list_stages(serial) == [{"a": 1}]
    with pytest.raises(BadManifest, match="different stages"):
        find_workloads([dag(DIAMOND)])


def test_a_template_without_steps_creates_no_pods():
    assert list_stages(steps("[]")) == []


def test_a_parameter_that_grows_at_each_level_is_refused():
    def build_level(number):
        argument = {"name": "p", "value": "{{inputs.parameters.p}}" * 10}
        step = {"name": "s", "template": f"t{number + 1}", "arguments": {"parameters": [argument]}}
        inputs = {"parameters": [{"name": "p", "default": "x" * 40}]}
        return {"name": f"t{number}", "inputs": inputs, "steps": [[step]]}

    workflow = build_workflow("entrypoint: t0")
    workflow["spec"]["templates"] += map(build_level, range(30))
    with pytest.raises(BadManifest, match="MiB of text"):
        find_workloads([workflow])
