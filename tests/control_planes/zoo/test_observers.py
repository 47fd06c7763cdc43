"""Programs that read all nodes get the same result as without mcs.

Each function imitates how one such program's source code processes Nodes.
"""

import pytest

from tests.control_planes.zoo.workloads import APP, EVERYTHING, rollout, workload

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

CORES = {"m": 0.001, "": 1}


def cores(node, amounts):
    text = node["status"].get(amounts, {}).get("cpu", "0")
    return float(text.removesuffix("m")) * CORES["m" if text.endswith("m") else ""]


def proportional_autoscaler(nodes):
    """Imitate cluster-proportional-autoscaler, which scales DNS by schedulable cores."""
    return sum(
        cores(node, "allocatable") for node in nodes if not node["spec"].get("unschedulable")
    )


def proportional_autoscaler_on_linux(nodes):
    """Imitate the proportional autoscaler that counts the nodes selected by `--nodelabels`."""
    return sum(node["metadata"]["labels"].get("kubernetes.io/os") == "linux" for node in nodes)


def descheduler(nodes):
    """Imitate the descheduler's LowNodeUtilization, which moves pods to underused nodes."""
    return [
        sum(int(node["status"]["allocatable"].get("pods", 0)) for node in nodes),
        sum(cores(node, "allocatable") for node in nodes),
    ]


def cluster_autoscaler(nodes):
    """Imitate Cluster Autoscaler on GCE, which fails on a providerID without three parts."""
    ids = [node["spec"]["providerID"] for node in nodes if "providerID" in node["spec"]]
    assert all(len(each[6:].split("/")) == 3 for each in ids)
    return [each for each in ids if each.startswith("gce://")]


def too_many_pods(nodes):
    """Imitate kube-prometheus' alert on full nodes, which ignores a capacity of one pod."""
    capacities = [int(node["status"]["capacity"]["pods"]) for node in nodes]
    return [each for each in capacities if each != 1]


def load_balancers(nodes):
    """Return the service controller sends a load balancer's traffic to these nodes."""
    excluded = "node.kubernetes.io/exclude-from-external-load-balancers"
    return [
        node["metadata"]["name"] for node in nodes if excluded not in node["metadata"]["labels"]
    ]


def cost_report(nodes):
    """Imitate a cost report or dashboard, which sums the capacity of all nodes."""
    return sum(cores(node, "capacity") for node in nodes)


def metrics_server(nodes):
    """Imitate metrics-server, which scrapes nodes at their addresses."""
    return [node["status"]["addresses"] for node in nodes if node["status"].get("addresses")]


OBSERVERS = (
    proportional_autoscaler,
    proportional_autoscaler_on_linux,
    descheduler,
    cluster_autoscaler,
    too_many_pods,
    load_balancers,
    cost_report,
    metrics_server,
)


@pytest.mark.parametrize("observer", OBSERVERS, ids=lambda each: each.__name__)
async def test_a_program_that_reads_all_nodes_gets_the_same_result_with_and_without_mcs(
    zoo, observer
):
    async def behaviour(plane, _namespace):
        return observer(await plane.api.items("/api/v1/nodes"))

    await zoo.compare(behaviour)


def service(namespace, annotations=None, **spec):
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": "s", "namespace": namespace, "annotations": annotations or {}},
        "spec": {"selector": APP["matchLabels"], "ports": [{"port": 80}], **spec},
    }


async def endpoints(plane, namespace, count, *, hinted):
    """Return the nodes and zone hints of a Service's ready endpoints."""
    kind = f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices"

    def ready(answer):
        found = [each for item in answer["items"] for each in item["endpoints"] or ()]
        found = [each for each in found if each["conditions"]["ready"]]
        return len(found) == count and all(hinted <= ("hints" in each) for each in found) and found

    found = ready(await plane.api.wait(kind, ready, timeout_s=30))
    return sorted((each["nodeName"], str(each.get("hints"))) for each in found)


async def test_monitoring_finds_a_node_exporter_on_each_real_node(zoo):
    async def behaviour(plane, namespace):
        pod = {"tolerations": [EVERYTHING]}
        await plane.apply(
            [service(namespace, clusterIP="None"), workload("DaemonSet", namespace, pod=pod)]
        )
        await rollout(plane, namespace, "daemonset")
        return await endpoints(plane, namespace, 3, hinted=False)

    assert len(await zoo.compare(behaviour)) == 3


@pytest.mark.parametrize(
    "asking",
    [
        {"annotations": {"service.kubernetes.io/topology-mode": "Auto"}},
        {"trafficDistribution": "PreferClose"},
    ],
    ids=["topology-mode", "trafficDistribution"],
)
async def test_a_services_traffic_stays_in_its_zone(zoo, asking):
    async def behaviour(plane, namespace):
        pod = {"tolerations": [EVERYTHING]}
        await plane.apply([service(namespace, **asking), workload("DaemonSet", namespace, pod=pod)])
        await rollout(plane, namespace, "daemonset")
        return await endpoints(plane, namespace, 3, hinted=True)

    assert len(await zoo.compare(behaviour)) == 3


async def test_kubectl_shows_all_nodes_as_ready(zoo):
    said = await zoo.joined.kubectl("get", "nodes", "--no-headers")
    assert {line.split()[1] for line in said.splitlines()} == {"Ready"}
