"""Pods as the DaemonSet controller creates them."""

import msgspec

from mcs.kubernetes.kinds import Pod

REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"


def daemon_manifest(node, *, name="d", owner="DaemonSet", **spec):
    """Build the manifest of a DaemonSet pod for one node. `spec` overrides fields of its spec."""
    field = {"key": "metadata.name", "operator": "In", "values": [node]}
    affinity = {"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [{"matchFields": [field]}]}}}
    owners = [{"apiVersion": "apps/v1", "kind": owner, "name": "d", "uid": "u", "controller": True}]
    return {
        "metadata": {"name": name, "namespace": "default", "ownerReferences": owners},
        "spec": {
            "affinity": affinity,
            "containers": [{"name": "main", "image": "v1"}],
            "tolerations": [{"operator": "Exists"}],
            **spec,
        },
    }


def daemon_pod(node, *, metadata=None, status=None, **fields):
    """Build a decoded DaemonSet pod, with additional `metadata` and a `status`."""
    made = daemon_manifest(node, **fields)
    made["metadata"] |= metadata or {}
    return msgspec.convert(made | {"status": status or {}}, Pod)
