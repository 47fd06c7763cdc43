"""Tests of the pods that Argo Workflows builds from a template and the workflow around it."""

import pytest

from mcs.errors import BadManifest
from mcs.planning.workloads.discovery import find_workloads
from tests.planning.workloads.workflow_manifests import (
    ELECT,
    GPU,
    build_workflow,
    find_pods,
    is_elected,
    list_claims,
    list_stages,
    list_stages_and_reasons,
    observe,
)


def test_the_patch_of_a_template_is_applied_after_the_patch_of_the_workflow():
    workflow = build_workflow("""
        arguments: {parameters: [{name: gpus, value: 16}]}
        podSpecPatch: '{"containers": [{"name": "main", "resources": {"limits":
          {"nvidia.com/gpu": {{workflow.parameters.gpus}}, "cpu": 9}}}]}'
        templates:
        - name: main
          podSpecPatch: |
            containers:
            - {name: main, resources: {limits: {cpu: 2}}}
            - {name: wait, resources: {requests: {cpu: 100m}}}
          script: {name: other, image: i, source: s, resources: {requests: {memory: 7}}}
    """)
    assert observe(find_pods(workflow)["main"]).requests == {"cpu": 2100, "memory": 7, GPU: 16}


def test_the_items_of_a_loop_can_have_different_requests():
    workflow = build_workflow("""
        templates:
        - name: main
          steps:
          - - {name: s, template: sized, withItems: [1, 8, 1],
               arguments: {parameters: [{name: n, value: "{{item}}"}]}}
        - name: sized
          inputs: {parameters: [{name: n}]}
          podSpecPatch: |
            containers: [{name: main, resources: {limits: {cpu: {{inputs.parameters.n}} }}}]
          container: {image: i}
    """)
    templates = find_workloads([workflow]).templates
    assert [(each.pods, observe(each).requests["cpu"]) for each in templates] == [
        (2, 1000),
        (1, 8000),
    ]


def test_scheduling_fields_come_from_the_template_its_caller_or_the_workflow():
    pods = find_pods(
        build_workflow("""
        nodeSelector: {from: workflow}
        tolerations: [{key: gpu, operator: Exists}]
        podPriorityClassName: low
        serviceAccountName: argo
        onExit: c
        templates:
        - name: main
          nodeSelector: {caller: main}
          steps: [[{name: s, template: a}, {name: t, template: own}]]
        - {name: own, nodeSelector: {own: pool}, priorityClassName: high, container: {image: i}}
        """)
    )
    assert {
        role: (pod.spec["nodeSelector"], pod.spec["priorityClassName"])
        for role, pod in pods.items()
    } == {
        "a": ({"caller": "main"}, "low"),
        "own": ({"own": "pool"}, "high"),
        "c": ({"from": "workflow"}, "low"),
    }
    assert pods["own"].spec["tolerations"] == [{"key": "gpu", "operator": "Exists"}]
    assert pods["own"].spec["serviceAccountName"] == "argo"


def test_pod_metadata_elects_all_steps_unless_a_template_opts_out():
    pods = find_pods(
        build_workflow(f"""
        podMetadata: {{annotations: {{{ELECT}: ""}}}}
        onExit: a
        templates:
        - {{name: main, metadata: {{annotations: {{{ELECT}: "false"}}}}, container: {{image: i}}}}
        """)
    )
    assert {role: is_elected(pod) for role, pod in pods.items()} == {
        "main": False,
        "a": True,
    }


def test_a_referenced_template_brings_the_pod_metadata_of_its_workflow_template():
    library = build_workflow(f"podMetadata: {{annotations: {{{ELECT}: ''}}}}", "WorkflowTemplate")
    workflow = build_workflow("""
        templates:
        - name: main
          steps: [[{name: s, templateRef: {name: x, template: a}}, {name: t, template: b}]]
    """)
    pods = find_pods(workflow, library)
    assert {role: is_elected(pod) for role, pod in pods.items()} == {"a": True, "b": False}


def test_template_defaults_apply_only_to_templates_of_the_same_type():
    pods = find_pods(
        build_workflow("""
        templateDefaults: {container: {resources: {requests: {cpu: 3}}}, nodeSelector: {k: v}}
        onExit: a
        templates: [{name: main, script: {image: i, source: s}}]
        """)
    )
    assert {role: observe(pod).requests for role, pod in pods.items()} == {
        "main": {},
        "a": {"cpu": 3000},
    }
    assert pods["main"].spec["nodeSelector"] == {"k": "v"}


def test_a_container_set_and_its_sidecars_add_up_but_init_containers_do_not():
    workflow = build_workflow("""
        templates:
        - name: main
          containerSet:
            containers:
            - {name: first, image: i, resources: {requests: {cpu: 1}}}
            - {name: second, image: i, dependencies: [first], resources: {requests: {cpu: 2}}}
          sidecars: [{name: db, image: i, mirrorVolumeMounts: true, resources: {limits: {cpu: 4}}}]
          initContainers: [{name: fetch, image: i, resources: {requests: {cpu: 5, memory: 9}}}]
    """)
    assert observe(find_pods(workflow)["main"]).requests == {"cpu": 7000, "memory": 9}


def test_only_the_steps_that_mount_a_claim_need_it():
    workflow = build_workflow("""
        volumeClaimTemplates: [{metadata: {name: work}, spec: {}}]
        volumes: [{name: data, persistentVolumeClaim: {claimName: shared}}]
        onExit: a
        templates:
        - name: main
          container: {image: i, volumeMounts: [{name: work, mountPath: /w}]}
          sidecars: [{name: s, image: i, volumeMounts: [{name: data, mountPath: /d}]}]
    """)
    claims = {role: list_claims(pod) for role, pod in find_pods(workflow).items()}
    assert claims == {"main": ["shared", "x-work"], "a": []}
    assert find_workloads([workflow]).objects.find(
        ("", "PersistentVolumeClaim"), "x-work", "default"
    )


def use_output(field, container=""):
    """Return a workflow whose second step has the first step's output in the given field."""
    return build_workflow(
        f"""
        templates:
        - name: main
          steps:
          - - {{name: s, template: a}}
          - - {{name: t, template: user,
                arguments: {{parameters: [{{name: p, value: "{{{{steps.s.outputs.result}}}}"}}]}}}}
        - {{name: user, inputs: {{parameters: [{{name: p}}]}}, {field}
           container: {{image: i, {container}}}}}
    """.replace("OUTPUT", "'{{inputs.parameters.p}}'")
    )


@pytest.mark.parametrize(
    "field",
    [
        "nodeSelector: {pool: OUTPUT},",
        "podSpecPatch: OUTPUT,",
        "metadata: {annotations: {multicluster.admiralty.io/clustername: OUTPUT}},",
    ],
)
def test_an_output_in_a_field_that_affects_scheduling_is_reported(field):
    stages, (reason,) = list_stages_and_reasons(use_output(field))
    assert stages == [{"a": 1}]
    assert "{{steps.s.outputs.result}}" in reason


def test_an_output_in_another_field_does_not_matter():
    workflow = use_output("metadata: {annotations: {title: OUTPUT}},", "args: [OUTPUT]")
    assert list_stages(workflow) == [{"a": 1}, {"user": 1}]


@pytest.mark.parametrize("patch", ["'{containers: ['", "'[1]'"])
def test_an_invalid_patch_is_refused(patch):
    with pytest.raises(BadManifest, match="podSpecPatch is not"):
        find_workloads([build_workflow(f"{{entrypoint: a, podSpecPatch: {patch}}}")])


def test_a_patch_with_a_directive_is_reported():
    patch = "podSpecPatch: 'containers: [{name: main, $patch: replace}]'"
    assert "$patch" in list_stages_and_reasons(build_workflow(f"{{entrypoint: a, {patch}}}"))[1][0]
