"""Kueue's objects for one namespace, and helpers that read the status of Workloads."""

import json

from tests.control_planes.pods import condition

API = "kueue.x-k8s.io/v1beta2"
QUEUE = {"kueue.x-k8s.io/queue-name": "team"}
FLAVOR = {"apiVersion": API, "kind": "ResourceFlavor", "metadata": {"name": "any"}}


def queue(namespace, cpu, *, name="team", **spec):
    """Return a LocalQueue and its own ClusterQueue, with a quota of this many cores."""
    quota = {"name": "any", "resources": [{"name": "cpu", "nominalQuota": cpu}]}
    return [
        FLAVOR,
        {
            "apiVersion": API,
            "kind": "ClusterQueue",
            "metadata": {"name": f"{namespace}-{name}"},
            "spec": {
                "namespaceSelector": {},
                "preemption": {"withinClusterQueue": "LowerPriority"},
                "resourceGroups": [{"coveredResources": ["cpu"], "flavors": [quota]}],
                **spec,
            },
        },
        {
            "apiVersion": API,
            "kind": "LocalQueue",
            "metadata": {"name": name, "namespace": namespace},
            "spec": {"clusterQueue": f"{namespace}-{name}"},
        },
    ]


async def workloads(plane, namespace):
    """Return Kueue's Workloads by the name of their owner."""
    found = await plane.api.items(f"/apis/{API}/namespaces/{namespace}/workloads")
    return {item["metadata"]["ownerReferences"][0]["name"]: item for item in found}


async def statuses(plane, namespace):
    """Return the statuses of all Workloads, for failure messages."""
    found = await workloads(plane, namespace)
    return json.dumps({name: item.get("status") for name, item in found.items()}, indent=1)


def admitted(workload):
    return condition(workload, "Admitted").get("status") == "True"
