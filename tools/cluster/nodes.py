"""Node objects that KWOK manages."""

from collections.abc import Mapping, Sequence

from tools.cluster.api import Object

KWOK_ANNOTATION = {"kwok.x-k8s.io/node": "fake"}
"""The annotation that marks a node as managed by KWOK.

A label would not work. mcs copies the labels that all nodes of a cluster share to its virtual node,
and KWOK must ignore virtual nodes.
"""


def build_node(
    name: str,
    *,
    cpu: str,
    memory: str,
    pods: int,
    labels: Mapping[str, str],
    taints: Sequence[Mapping[str, str]],
    extended: Mapping[str, str],
    version: str,
) -> Object:
    """Return a Node object for KWOK, with the fields that a kubelet sets at registration."""
    capacity = {"cpu": cpu, "memory": memory, "pods": str(pods), **extended}
    standard_labels = {
        "kubernetes.io/hostname": name,
        "kubernetes.io/os": "linux",
        "kubernetes.io/arch": "amd64",
    }
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {
            "name": name,
            "labels": {**standard_labels, **labels},
            "annotations": dict(KWOK_ANNOTATION),
        },
        "spec": {"taints": [dict(taint) for taint in taints]},
        "status": {
            "capacity": capacity,
            "allocatable": capacity,
            "addresses": [{"type": "Hostname", "address": name}],
            "nodeInfo": {
                "kubeletVersion": version,
                "kubeProxyVersion": "",
                "architecture": "amd64",
                "operatingSystem": "linux",
                "osImage": "KWOK",
                "kernelVersion": "",
                "containerRuntimeVersion": "kwok://",
                "bootID": "",
                "machineID": "",
                "systemUUID": "",
            },
        },
    }
