"""The pods that `bench.sizing` creates: a minimal pod, and a pod that resembles a training job."""

from __future__ import annotations

import json

from bench.kubernetes_client import TARGET_BY_KIND, AdminClient, PodKind
from mcs.names import Keys
from tools.cluster.api import Object

PODS = "/api/v1/namespaces/default/pods"
JOBS = "/apis/batch/v1/namespaces/default/jobs"
_SETTINGS = "training-settings"
_CREDENTIALS = "storage-credentials"


async def create_dependencies(client: AdminClient) -> None:
    """Create the ConfigMap and the Secret that the typical pod uses."""
    settings = {"metadata": {"name": _SETTINGS}, "data": {"epochs": "10"}}
    await client.ask("POST", "/api/v1/namespaces/default/configmaps", settings)
    credentials = {"metadata": {"name": _CREDENTIALS}, "stringData": {"key": "not a secret"}}
    await client.ask("POST", "/api/v1/namespaces/default/secrets", credentials)


def build_minimal_template(kind: PodKind) -> Object:
    """Return the template of a pod with one container, which runs for three seconds."""
    keys = Keys()
    target = TARGET_BY_KIND[kind]
    annotations = {keys.elect_annotation: "", keys.clustername_annotation: target} if target else {}
    return {
        "metadata": {"annotations": annotations},
        "spec": {"restartPolicy": "Never", "containers": [_build_container("main", seconds=3)]},
    }


def build_typical_template(kind: PodKind) -> Object:
    """Return the template of a pod with an init container, two containers and three volumes.

    The pod also has twelve variables, six labels, two tolerations and a node affinity.
    """
    template = build_minimal_template(kind)
    template["metadata"]["labels"] = {
        f"app.kubernetes.io/{key}": f"recommendations-{key}"
        for key in ("name", "instance", "version", "component", "part-of", "managed-by")
    }
    volumes: list[Object] = [
        {"name": "settings", "configMap": {"name": _SETTINGS}},
        {"name": "credentials", "secret": {"secretName": _CREDENTIALS}},
        {"name": "scratch", "emptyDir": {}},
    ]
    mounts = [{"name": each["name"], "mountPath": f"/mnt/{each['name']}"} for each in volumes]
    variables = [{"name": f"SETTING_{index}", "value": f"value-{index}" * 3} for index in range(12)]
    not_spot = {"key": "example.com/capacity-type", "operator": "NotIn", "values": ["spot"]}
    terms = {"nodeSelectorTerms": [{"matchExpressions": [not_spot]}]}
    template["spec"] |= {
        "initContainers": [_build_container("download", seconds=1) | {"volumeMounts": mounts}],
        "containers": [
            _build_container("main", seconds=3) | {"volumeMounts": mounts, "env": variables},
            _build_container("upload", seconds=5) | {"volumeMounts": mounts},
        ],
        "volumes": volumes,
        "tolerations": [
            {"key": key, "operator": "Exists", "effect": "NoSchedule"}
            for key in ("nvidia.com/gpu", "example.com/batch")
        ],
        "affinity": {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": terms}},
    }
    return template


def build_job(name: str, template: Object, pods: int = 1) -> Object:
    """Return a Job that runs all of its pods at the same time."""
    spec = {"completions": pods, "parallelism": pods, "template": template}
    return {"metadata": {"name": name}, "spec": spec}


async def list_objects(client: AdminClient, path: str) -> list[Object]:
    """Return all objects of a collection."""
    items: list[Object] = json.loads(await client.ask("GET", path))["items"]
    return items


def _build_container(name: str, *, seconds: int) -> Object:
    return {
        "name": name,
        "image": "busybox",
        "command": ["sleep", str(seconds)],
        "resources": {"requests": {"cpu": "10m", "memory": "16Mi"}, "limits": {"memory": "64Mi"}},
    }
