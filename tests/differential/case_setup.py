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
    labels = OPEN_NAMESPACE
    await api.create("/api/v1/namespaces", {"metadata": {"name": namespace, "labels": labels}})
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
    """Return whether all nodes of cases accept pods, and all ResourceQuotas have a status."""
    nodes = await api.items(f"/api/v1/nodes?labelSelector={CASE_KEY},type!=virtual-kubelet")
    taints = [taint["key"] for node in nodes for taint in node["spec"]["taints"]]
    quotas = await api.items("/api/v1/resourcequotas")
    return not any(key.startswith("node.kubernetes.io/") for key in taints) and all(
        quota["status"].get("used") for quota in quotas
    )


async def remove_setup(api, variant, cluster):
    """Remove the objects that cost CPU time, but not the namespace, whose deletion is slow."""
    setup, path = variant.clusters[cluster], f"/api/v1/namespaces/{variant.namespace}"
    if setup.is_full or setup.residents:
        await api.delete(f"{path}/pods?labelSelector=resident")
    if setup.quota:
        await api.delete(f"{path}/resourcequotas/{NAME}")
    if setup.autoscaler == "karpenter":
        await api.delete(f"{_NODE_POOLS}/{variant.namespace}")
    await api.delete(
        f"/api/v1/nodes?labelSelector={CASE_KEY}={variant.namespace},type!=virtual-kubelet"
    )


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
