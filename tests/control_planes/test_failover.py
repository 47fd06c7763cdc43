"""A dead target gets no pods, and the usual Kubernetes remedies for a dead node work for it."""

import pytest

from mcs.names import OUT_OF_SERVICE_TAINT
from tests.control_planes.invariants import check_log
from tests.control_planes.pods import path, pod, template
from tools.cluster.commands import Options
from tools.federation import Federation

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

IMPATIENT = {
    "key": "node.kubernetes.io/unreachable",
    "operator": "Exists",
    "effect": "NoExecute",
    "tolerationSeconds": 2,
}


def build_workload(kind, name, **fields):
    pods = template(**fields)
    pods["metadata"]["labels"] = {"app": name}
    return {
        "apiVersion": "apps/v1",
        "kind": kind,
        "metadata": {"name": name, "namespace": "default"},
        "spec": {"selector": {"matchLabels": {"app": name}}, "template": pods},
    }


async def wait_until_running(federation, name, node, timeout_s=90):
    async def is_running():
        return any(
            each["metadata"]["name"].startswith(name)
            and each["spec"].get("nodeName", "").startswith(node)
            and each["status"]["phase"] == "Running"
            for each in await federation.planes["c1"].api.items("/api/v1/namespaces/default/pods")
        )

    await federation.wait(f"{name} runs on {node}", is_running, timeout_s)


async def test_pods_leave_a_dead_target_and_a_drain_brings_replicas_back():
    async with Federation("c1", "c2") as federation:
        c1, c2 = federation.planes.values()
        await c2.add_nodes(2, cpu="64")
        await c1.apply([build_workload("StatefulSet", "db", tolerations=[IMPATIENT])])
        await wait_until_running(federation, "db", "mcs-c2")
        await c1.kubectl("label", "pod", "db-0", "updated=yes")
        await c1.add_nodes(1)

        federation.agents["c2"].kill()
        await c1.apply([pod("late", namespace="default")])
        await wait_until_running(federation, "late", "node")
        assert any(each["event"].get("is_revoked") for each in await federation.events())

        await c1.api.wait(
            path("default", "db-0"), lambda db: "mcs release" in str(db["status"]), 120
        )
        assert OUT_OF_SERVICE_TAINT in await federation.mcs("why", "default/db-0")
        await c1.kubectl(
            "taint", "node", "mcs-c2", f"{OUT_OF_SERVICE_TAINT}=nodeshutdown:NoExecute"
        )
        await wait_until_running(federation, "db", "node")

        await c1.kubectl("taint", "node", "mcs-c2", f"{OUT_OF_SERVICE_TAINT}-")
        await federation.agents["c2"].start()
        await c2.api.wait_gone(path("default", "c1-default-db-0"), 90)
        await c1.kubectl("cordon", "node-0")
        await c1.apply([build_workload("Deployment", "web")])
        await wait_until_running(federation, "web", "mcs-c2")
        await c1.kubectl("uncordon", "node-0")
        drain = (await federation.mcs("cluster", "cordon", "c2")).split("kubectl --context c1")[1]
        await c1.kubectl(*drain.split())
        await wait_until_running(federation, "web", "node")
        await check_log(federation)


async def test_a_replica_on_a_node_with_a_silent_kubelet_is_replaced_in_another_cluster():
    # KWOK ignores a node without its annotation, and the long grace period keeps that node ready.
    async with Federation(
        "c1", "c2", options=Options(node_monitor_grace_period_s=900)
    ) as federation:
        c1, c2 = federation.planes.values()
        room = {"cpu": "64", "memory": "256Gi", "pods": "110"}
        ready = {"type": "Ready", "status": "True"}
        status = {"capacity": room, "allocatable": room, "conditions": [ready]}
        await c2.api.create("/api/v1/nodes", {"metadata": {"name": "bad"}, "status": status})
        await c1.apply([build_workload("Deployment", "web", terminationGracePeriodSeconds=1)])
        await federation.wait("a delegate", lambda: c2.api.items("/api/v1/namespaces/default/pods"))
        await c1.add_nodes(1)

        await wait_until_running(federation, "web", "node", 240)

        await check_log(federation)
