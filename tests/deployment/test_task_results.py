"""Manifests for targets that run steps of Argo Workflows."""

import yaml

from mcs.deployment.manifests import render_argo_task_result_manifests


def objects(*namespaces, **options):
    return list(yaml.safe_load_all(render_argo_task_result_manifests(namespaces, **options)))


def test_the_generated_roles_allow_only_creating_and_patching_argo_task_results():
    found = objects("ml", "etl")

    roles = [each for each in found if each["kind"] == "Role"]
    assert [role["metadata"]["namespace"] for role in roles] == ["ml", "etl"]
    for role in roles:
        assert role["rules"] == [
            {
                "apiGroups": ["argoproj.io"],
                "resources": ["workflowtaskresults"],
                "verbs": ["create", "patch"],
            }
        ]
    bound = [each["subjects"][0]["name"] for each in found if each["kind"] == "RoleBinding"]
    assert bound == ["system:serviceaccounts:ml", "system:serviceaccounts:etl"]


def test_the_task_result_crd_can_be_omitted():
    kinds = [each["kind"] for each in objects("ml", definitions=False)]
    assert "CustomResourceDefinition" not in kinds
    assert kinds == [each["kind"] for each in objects("ml")][1:]
