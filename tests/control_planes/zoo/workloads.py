"""Manifests of workloads that do not use mcs, and helpers that read their status."""

from tests.control_planes.pods import path, pods_of
from tools.cluster.controlplane import KubectlFailed

# This toleration matches every taint.
EVERYTHING = {"operator": "Exists"}
PATIENCE = "--timeout=40s"
APP = {"matchLabels": {"app": "test"}}


def workload(kind, namespace, *, name="w", pod=None, metadata=None, **spec):
    """A workload with a template of one small container; `pod` has fields of the pod's spec."""
    container = {"name": "main", "image": "v1", "resources": {"requests": {"cpu": "50m"}}}
    template = {
        "metadata": {"labels": {"app": "test"}, **(metadata or {})},
        "spec": {"containers": [container], **(pod or {})},
    }
    api, selector = ("batch/v1", {}) if kind == "Job" else ("apps/v1", {"selector": APP})
    return {
        "apiVersion": api,
        "kind": kind,
        "metadata": {"name": name, "namespace": namespace},
        "spec": {**selector, "template": template, **spec},
    }


def spread(key, **fields):
    """Return a hard spread over the values of a node label."""
    rule = {"maxSkew": 1, "topologyKey": key, "whenUnsatisfiable": "DoNotSchedule"}
    return {"topologySpreadConstraints": [{**rule, "labelSelector": APP, **fields}]}


async def rollout(plane, namespace, kind, name="w"):
    """Return the last line of `kubectl rollout status`."""
    try:
        said = await plane.kubectl("rollout", "status", f"{kind}/{name}", "-n", namespace, PATIENCE)
    except KubectlFailed as error:
        return str(error)
    return said.strip().splitlines()[-1]


async def on_real_nodes(plane, namespace):
    """Return the pods on nodes with a kubelet: node, image and phase of each."""
    found = await pods_of(plane, namespace)
    return sorted(
        (item["spec"]["nodeName"], item["spec"]["containers"][0]["image"], item["status"]["phase"])
        for item in found
        if item["spec"].get("nodeName", "").startswith("node-")
        and "deletionTimestamp" not in item["metadata"]
    )


async def unbound(plane, namespace):
    """Return how many pods have no node."""
    return sum("nodeName" not in item["spec"] for item in await plane.api.items(path(namespace)))
