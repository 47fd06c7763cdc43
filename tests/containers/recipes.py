"""Readers for the examples in docs/workloads, such as the recipes for third-party tools."""

import yaml

from tests.docs.pages import blocks, commands

RECIPES = {
    "airflow": "recipes/workflows.md#airflow",
    "argo": "recipes/workflows.md#argo-workflows",
    "dask": "recipes/machine-learning.md#dask",
    "github-runners": "recipes/ci.md#github-actions-runners",
    "gitlab-runner": "recipes/ci.md#gitlab-runner",
    "jobset": "recipes/machine-learning.md#jobset",
    "jupyterhub": "recipes/machine-learning.md#jupyterhub",
    "kuberay": "recipes/machine-learning.md#ray",
    "spark": "recipes/machine-learning.md#spark",
    "tekton": "recipes/ci.md#tekton",
    "trainer": "recipes/machine-learning.md#kubeflow-trainer",
    "copy-data": "volumes.md#copy-data-to-another-cluster",
}


def get_recipe_page(tool):
    """Return the path below `docs` and the anchor of a tool's recipe."""
    return f"workloads/{RECIPES[tool]}"


def recipe(tool):
    """Return the objects in the YAML blocks of a tool's recipe."""
    texts = blocks(get_recipe_page(tool), "yaml")
    return [item for text in texts for item in yaml.safe_load_all(text) if item]


async def allow_exec(plane, namespace="default"):
    """Allow connections to this cluster's pods in a namespace, with the documented command."""
    [found] = [words for words in commands("workloads/kubectl.md") if "rolebinding" in words]
    await plane.kubectl(*found[1:], f"--namespace={namespace}")
