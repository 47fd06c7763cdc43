"""Creates and removes the namespace, nodes and other objects of a variant in one cluster."""

import contextlib

from mcs.names import OPEN_NAMESPACE
from tests.differential.admission import build_admission_labels
from tests.differential.cases import SOURCE
from tests.differential.nodes import build_case_node, build_karpenter_pool, format_node_name
from tests.differential.workloads import CASE_KEY, HOST_PORT, NAME
from tools.cluster.api import ApiError

_NODE_POOLS = "/apis/karpenter.sh/v1/nodepools"


@contextlib.contextmanager
def ignore_status(*statuses):
    """Suppress API errors that have one of these HTTP status codes."""
    try:
        yield
    except ApiError as error:
        if error.status not in statuses:
            raise


async def create_setup(api, variant, cluster):
    """Create the objects of a variant. `is_cluster_ready` reports when they can be used."""
    setup, namespace = variant.clusters[cluster], variant.namespace
    path = f"/api/v1/namespaces/{namespace}"
    metadata = {"name": namespace, "labels": OPEN_NAMESPACE}
    await api.create("/api/v1/namespaces", {"metadata": metadata})
    with ignore_status(409):
        await api.create(f"{path}/serviceaccounts", {"metadata": {"name": "default"}})
    residents = setup.nodes if setup.is_full or setup.residents else 0
    for number in range(setup.nodes):
        await api.create("/api/v1/nodes", build_case_node(variant, cluster, number))
    for number in range(residents):
        await api.create(f"{path}/pods", _build_resident(variant, cluster, number))
    # The admission rules come after the resident pods, which do not have to meet them.
    if labels := build_admission_labels(setup):
        await api.merge(path, {"metadata": {"labels": labels}})
    if setup.quota:
        replicas = variant.case.workload.replicas
        admitted = {"exact": replicas, "one-less": replicas - 1, "none": 0}[setup.quota]
        spec = {"hard": {"pods": str(residents + admitted)}}
        await api.create(f"{path}/resourcequotas", {"metadata": {"name": NAME}, "spec": spec})
    if setup.limit_range:
        limit = {
            "defaults": {"defaultRequest": {"cpu": "500m", "memory": "1Gi"}},
            "maximum": {"max": {"cpu": "500m"}},
        }[setup.limit_range]
        spec = {"limits": [{"type": "Container", **limit}]}
        await api.create(f"{path}/limitranges", {"metadata": {"name": NAME}, "spec": spec})
    if setup.autoscaler == "karpenter":
        await api.create(_NODE_POOLS, build_karpenter_pool(variant, cluster))
    if variant.case.workload.has_config_map and cluster == SOURCE:
        await api.create(f"{path}/configmaps", {"metadata": {"name": NAME}, "data": {"A": "1"}})


async def is_cluster_ready(api):
    """Return whether all ResourceQuotas have a status, without which they refuse every pod."""
    return all(quota["status"].get("used") for quota in await api.items("/api/v1/resourcequotas"))


async def remove_setups(api):
    """Remove the nodes and resident pods of all cases.

    The namespaces stay, because deleting a namespace takes dozens of requests.
    """
    for pod in await api.items("/api/v1/pods?labelSelector=resident"):
        metadata = pod["metadata"]
        await api.delete(f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}")
    await api.delete(_NODE_POOLS)
    await api.delete(f"/api/v1/nodes?labelSelector={CASE_KEY},type!=virtual-kubelet")


def _build_resident(variant, cluster, number):
    """Return the pod that already runs on an initial node."""
    setup = variant.clusters[cluster]
    container = {
        "name": "main",
        "image": "busybox",
        "resources": {"requests": {"cpu": str(setup.cpus if setup.is_full else 0)}},
        "ports": [HOST_PORT] if "port" in setup.residents else [],
    }
    labels = dict.fromkeys(("resident", *setup.residents), "true")
    return {
        "metadata": {"name": f"resident-{number}", "labels": labels},
        "spec": {
            "nodeName": format_node_name(variant, cluster, number),
            "containers": [container],
            "terminationGracePeriodSeconds": 0,
        },
    }
