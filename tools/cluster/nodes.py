"""Node objects that KWOK manages."""

from collections.abc import Mapping, Sequence

from tools.cluster.api import Object

MANAGED = {"kwok.x-k8s.io/node": "fake"}
"""The annotation that marks nodes for KWOK. A label would not do: mcs copies labels that all nodes
of a cluster share to virtual nodes, and KWOK must ignore those.
"""


def node(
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
    """A node as a kubelet registers it."""
    capacity = {"cpu": cpu, "memory": memory, "pods": str(pods), **extended}
    usual = {
        "kubernetes.io/hostname": name,
        "kubernetes.io/os": "linux",
        "kubernetes.io/arch": "amd64",
    }
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": name, "labels": {**usual, **labels}, "annotations": dict(MANAGED)},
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
