"""Manifests of elected pods, and of workloads that create them."""

DOMAIN = "multicluster.admiralty.io"
ELECT = f"{DOMAIN}/elect"
CLUSTERNAME = f"{DOMAIN}/clustername"


def pod(name, *, namespace, cluster="", run_for="", cpu="100m", annotations=None, **spec):
    """Return an elected pod; `cluster` pins it, `run_for` makes it succeed after that time."""
    notes = {ELECT: "", **(annotations or {})}
    if cluster:
        notes[CLUSTERNAME] = cluster
    if run_for:
        notes["kwok.mcs/run-for"] = run_for
    container = {
        "name": "main",
        "image": "busybox",
        "resources": {"requests": {"cpu": cpu}},
        **spec.pop("container", {}),
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "namespace": namespace, "annotations": notes},
        "spec": {"containers": [container], **spec},
    }


def plain(name, namespace, **fields):
    """Return a pod that is not elected, so it runs where it was created."""
    made = pod(name, namespace=namespace, **fields)
    del made["metadata"]["annotations"][ELECT]
    return made


def proxy_uid(item):
    """Return the uid of the elected pod that this pod runs for, or "" for a foreign pod.

    A local pod is its own delegate.
    """
    labels, notes = item["metadata"].get("labels", {}), item["metadata"].get("annotations", {})
    placement = notes.get(f"{DOMAIN}/placement", "")
    return labels.get(f"{DOMAIN}/proxy-uid") or placement.rpartition(".")[0]


def template(**fields):
    """Return the pod template of a workload, with the arguments of `pod`."""
    made = pod("unused", namespace="unused", **fields)
    metadata = {"annotations": made["metadata"]["annotations"], "labels": {"app": "test"}}
    return {"metadata": metadata, "spec": made["spec"]}


def path(namespace, name="", resource="pods"):
    group = {"pods": "api/v1", "jobs": "apis/batch/v1"}.get(resource, "apis/apps/v1")
    return f"/{group}/namespaces/{namespace}/{resource}" + (f"/{name}" if name else "")


def condition(item, type):
    """Return a condition of an object's status, or an empty one."""
    found = item.get("status", {}).get("conditions", ())
    return next((each for each in found if each["type"] == type), {})


def find_outcome(job):
    """Return "Complete" or "Failed" if a Job has ended, and None otherwise.

    A Job gets SuccessCriteriaMet or FailureTarget earlier, before its last pods are counted.
    """
    ends = ("Complete", "Failed")
    return next((end for end in ends if condition(job, end).get("status") == "True"), None)


async def pods_of(plane, namespace, label="app=test"):
    """Return the pods that a workload created from `template`."""
    return await plane.api.items(f"{path(namespace)}?labelSelector={label.replace('=', '%3D')}")
