"""Builds the nodes and node pools that a variant has in one cluster."""

from mcs.kubernetes.nodes.node_pools import KARPENTER_POOL_LABEL
from tests.differential.workloads import CASE_KEY, DEDICATED_KEY, KEYS, SSD_LABELS, TOPOLOGY_KEYS
from tools.cluster.nodes import build_node

SANDBOX_KEY = "example.com/sandbox"
_WIDGETS = "example.com/widget"


def format_node_name(variant, cluster, number):
    return f"{variant.namespace}-{cluster}-{number}"


def get_max_nodes(variant, cluster):
    """Return the number of nodes at which the autoscaler stops: one new node for each replica."""
    return variant.clusters[cluster].nodes + variant.case.workload.replicas


def build_case_node(variant, cluster, number):
    """Return an initial node, or a node that the autoscaler adds."""
    setup = variant.clusters[cluster]
    labels = _build_labels(variant, cluster)
    labels[TOPOLOGY_KEYS["zone"]] = f"{cluster}-{'ab'[number % 2]}"
    if setup.autoscaler in {"karpenter", "declared"}:
        key = KARPENTER_POOL_LABEL if setup.autoscaler == "karpenter" else KEYS.key("nodepool")
        labels[key] = variant.namespace
    node = build_node(
        format_node_name(variant, cluster, number),
        cpu=str(setup.cpus),
        memory="16Gi",
        pods=110,
        labels=labels,
        taints=_build_taints(variant, cluster),
        extended={_WIDGETS: "4"} if setup.has_widgets else {},
        version="v1.36.0",
    )
    node["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    if setup.rejects_pods:
        # KWOK starts every pod, so a stand-in replaces it as the kubelet of this node.
        del node["metadata"]["annotations"]
    return node


def format_pool_option(variant, cluster):
    """Return the value of the agent's option `--pool`."""
    setup = variant.clusters[cluster]
    parts = [
        *([f"4x{_WIDGETS}"] if setup.has_widgets else []),
        *(f"{setup.cpus}cpu", "16Gi", f"max={get_max_nodes(variant, cluster)}"),
        *(f"{key}={value}" for key, value in _build_labels(variant, cluster).items()),
        *(f"{each['key']}={each['value']}:NoSchedule" for each in _build_taints(variant, cluster)),
    ]
    return f"{variant.namespace}={','.join(parts)}"


def build_karpenter_pool(variant, cluster):
    cpus = variant.clusters[cluster].cpus * get_max_nodes(variant, cluster)
    zones = {
        "key": TOPOLOGY_KEYS["zone"],
        "operator": "In",
        "values": [f"{cluster}-a", f"{cluster}-b"],
    }
    template = {
        "metadata": {"labels": _build_labels(variant, cluster)},
        "spec": {"taints": _build_taints(variant, cluster), "requirements": [zones]},
    }
    return {
        "apiVersion": "karpenter.sh/v1",
        "kind": "NodePool",
        "metadata": {"name": variant.namespace},
        "spec": {"limits": {"cpu": str(cpus)}, "template": template},
    }


def _build_labels(variant, cluster):
    setup = variant.clusters[cluster]
    return {
        CASE_KEY: variant.namespace,
        TOPOLOGY_KEYS["region"]: cluster,
        **(SSD_LABELS if setup.has_ssd else {}),
        **({SANDBOX_KEY: "true"} if setup.has_sandbox else {}),
    }


def _build_taints(variant, cluster):
    setup = variant.clusters[cluster]
    values = {
        CASE_KEY: variant.namespace,
        **({DEDICATED_KEY: "true"} if setup.is_dedicated else {}),
        **({SANDBOX_KEY: "true"} if setup.has_sandbox else {}),
    }
    return [{"key": key, "value": value, "effect": "NoSchedule"} for key, value in values.items()]
