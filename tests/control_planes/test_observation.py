"""Observations of real clusters: nodes, requests of their pods, proxies and delegates.

`test_watches` tests restarts, outages and lost watches.
"""

import contextlib

import pytest

from mcs.events.constraints import NodeSelectorTerm, Requirement, Taint
from tests.control_planes.extra_nodes import extra_nodes
from tests.control_planes.pods import path, plain, pod
from tests.control_planes.replayed_log import nodes, proxy, replayed_log, used

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

GI = 2**30
POOLS = {
    "multicluster.admiralty.io/nodepool": "ours",
    "cloud.google.com/gke-nodepool": "gke",
    "agentpool": "aks",
    "eks.amazonaws.com/nodegroup": "eks",
}


def settled(node):
    """Return whether a node is ready, without the taints of its start."""
    own = node is not None and [each for each in node.taints if ".kubernetes.io/" in each.key]
    return node if node is not None and node.ready and not own else None


async def test_a_node_is_observed_with_everything_that_placement_needs(federation):
    plane, node = federation.planes["c2"], "/api/v1/nodes/rich-0"
    taint = {"key": "only", "value": "gpu", "effect": "NoSchedule"}
    options = {"pods": 7, "labels": {"disk": "ssd"}, "extended": {"x.io/gpu": "2"}}
    async with (
        extra_nodes(plane, "rich", taints=[taint], **options),
        replayed_log(federation) as log,
    ):
        seen = await log.read_to(
            "the node", lambda state: settled(nodes(state, "c2").get("rich-0"))
        )
        assert seen.allocatable == {"cpu": 4000, "memory": 16 * GI, "pods": 7, "x.io/gpu": 2}
        assert seen.labels["disk"] == "ssd"
        assert seen.labels["kubernetes.io/hostname"] == "rich-0"
        assert seen.taints == (Taint(key="only", value="gpu", effect="NoSchedule"),)
        assert (seen.ready, seen.cordoned) == (True, False)

        await plane.kubectl("cordon", "rich-0")
        await log.read_to("its cordon", lambda state: nodes(state, "c2")["rich-0"].cordoned)
        await plane.api.merge(node, {"metadata": {"labels": {"disk": "nvme"}}})
        await log.read_to(
            "its label", lambda state: nodes(state, "c2")["rich-0"].labels["disk"] == "nvme"
        )
        await plane.kubectl("taint", "node", "rich-0", "only-", "new=:NoExecute")
        new = Taint(key="new", effect="NoExecute")
        await log.read_to("its taint", lambda state: new in nodes(state, "c2")["rich-0"].taints)
        await plane.api.merge(f"{node}/status", {"status": {"allocatable": {"cpu": "2500m"}}})
        await log.read_to(
            "its room", lambda state: nodes(state, "c2")["rich-0"].allocatable["cpu"] == 2500
        )
    async with replayed_log(federation) as log:
        await log.read_to("its end", lambda state: "rich-0" not in nodes(state, "c2"))


async def test_a_node_is_observed_as_ready_only_while_its_ready_condition_is_true(federation):
    plane = federation.planes["c2"]
    body = {"apiVersion": "v1", "kind": "Node", "metadata": {"name": "silent"}}
    await plane.api.create("/api/v1/nodes", body)
    try:
        async with replayed_log(federation) as log:
            await log.read_to("the node", lambda state: "silent" in nodes(state, "c2"))
            assert not nodes(log.state, "c2")["silent"].ready

            condition = {"type": "Ready", "status": "True", "reason": "KubeletReady"}
            status = {"status": {"conditions": [condition]}}
            await plane.api.merge("/api/v1/nodes/silent/status", status)
            await log.read_to("readiness", lambda state: nodes(state, "c2")["silent"].ready)
            condition["status"] = "Unknown"
            await plane.api.merge("/api/v1/nodes/silent/status", status)
            await log.read_to("its loss", lambda state: not nodes(state, "c2")["silent"].ready)
    finally:
        await plane.kubectl("delete", "node", "silent")


async def test_the_node_pool_of_a_node_is_read_from_any_of_the_four_supported_labels(federation):
    plane = federation.planes["c2"]
    async with contextlib.AsyncExitStack() as stack, replayed_log(federation) as log:
        for label, name in POOLS.items():
            await stack.enter_async_context(
                extra_nodes(plane, name, labels={label: f"pool-{name}"})
            )
        await stack.enter_async_context(extra_nodes(plane, "bare"))
        await log.read_to("all nodes", lambda state: "bare-0" in nodes(state, "c2"))

        for name in POOLS.values():
            assert nodes(log.state, "c2")[f"{name}-0"].pool == f"pool-{name}"
        assert nodes(log.state, "c2")["bare-0"].pool == "default"
        label = next(iter(POOLS))
        await plane.kubectl("label", "node", "aks-0", f"{label}=pool-ours")
        await log.read_to(
            "our own label wins", lambda state: nodes(state, "c2")["aks-0"].pool == "pool-ours"
        )
        lines = await federation.events("--cluster", "c2", "--since", "5m")
    pools = {}
    for event in (line["event"] for line in lines):
        if event["type"] == "nodepool.observed":
            pools[event["name"]] = event["nodes"]
        elif event["type"] == "nodepool.gone":
            pools[event["name"]] = 0
    assert (pools["pool-ours"], pools["pool-aks"], pools["pool-gke"]) == (2, 0, 1)


async def test_ordinary_pods_use_node_capacity_until_they_end(federation, namespace):
    plane = federation.planes["c2"]
    async with extra_nodes(plane, "shared") as (node,), replayed_log(federation) as log:
        await log.read_to("the node", lambda state: node in nodes(state, "c2"))
        await plane.apply(
            [
                plain("stays", namespace, nodeName=node, cpu="300m"),
                plain("ends", namespace, nodeName=node, cpu="500m", run_for="5s"),
                plain("asks-nothing", namespace, nodeName=node, container={"resources": {}}),
                plain("waits", namespace, cpu="64"),
            ]
        )

        amounts = {"cpu": 800, "pods": 3}
        await log.read_to("their use", lambda state: used(state, "c2", node) == amounts)
        await log.read_to(
            "an end", lambda state: used(state, "c2", node) == {"cpu": 300, "pods": 2}
        )
        await plane.kubectl("delete", "pod", "stays", "asks-nothing", "-n", namespace)
        await log.read_to("their deletion", lambda state: used(state, "c2", node) == {})


async def test_virtual_nodes_and_proxies_do_not_count_as_capacity(federation, namespace):
    source = federation.planes["c1"]
    await source.apply([pod("p", namespace=namespace, cluster="c2", cpu="700m")])
    await source.api.wait_pod("p", "Running", namespace=namespace)
    async with replayed_log(federation) as log:
        seen = await log.read_to("the proxy", lambda state: proxy(state, "c1", namespace, "p"))
        # Until its delegate is observed on a node, the pod is charged to the node that mcs
        # reserved.
        await log.read_to(
            "its delegate", lambda state: on_a_node(state.ledger.get_latest_placement(seen.uid))
        )

        assert not [name for name in nodes(log.state, "c1") if name.startswith("mcs-")]
        uses = [charge for charge in log.state.inventory.allocations if charge.endswith(seen.uid)]
        assert uses == []
        placement = log.state.ledger.get_latest_placement(seen.uid)
        charge = log.state.inventory.allocations[placement.id]
        assert (charge.cluster, charge.requests) == ("c2", {"cpu": 700})
        delegate = await federation.planes["c2"].api.get(path(namespace, placement.delegate))
        assert charge.node == delegate["spec"]["nodeName"]


def on_a_node(placement):
    return placement is not None and placement.seen is not None and placement.seen.node


async def test_a_heartbeat_contains_the_clusters_totals(federation, namespace):
    plane = federation.planes["c2"]
    busy = plain("busy", namespace, nodeName="node-0", cpu="1500m")
    await plane.apply([busy])
    async with replayed_log(federation) as log:
        await log.read_to(
            "its use", lambda state: used(state, "c2", "node-0").get("cpu", 0) >= 1500
        )
        beat = await log.read_to("a heartbeat that knows it", lambda state: _true(state, "c2"))

        assert beat.allocatable == {"cpu": 12_000, "memory": 48 * GI, "pods": 330}
        assert (beat.nodes, beat.kubernetes) == (3, plane.version)
        channels = {"capacity", "proxy"}
        assert channels <= beat.resyncs.keys()
        assert 0 < beat.decision.sequence <= log.state.decided.sequence


def _true(state, cluster):
    """Return the last heartbeat if its free totals equal the nodes' current free capacity."""
    beat = state.membership.members[cluster].heartbeat
    charged = [used(state, cluster, name) for name in nodes(state, cluster)]
    free = {
        name: total - sum(amounts.get(name, 0) for amounts in charged)
        for name, total in beat.allocatable.items()
    }
    return beat if free and beat.free == free else None


async def test_a_proxy_is_observed_with_the_users_requests_and_constraints(federation, namespace):
    source = federation.planes["c1"]
    requirement = {"key": "disk", "operator": "In", "values": ["ssd", "nvme"]}
    terms = {"nodeSelectorTerms": [{"matchExpressions": [requirement]}]}
    key = "requiredDuringSchedulingIgnoredDuringExecution"
    asked = pod(
        "p",
        namespace=namespace,
        cluster="c2",
        container={"envFrom": [{"configMapRef": {"name": "settings"}}]},
        nodeSelector={"zone": "a"},
        affinity={"nodeAffinity": {key: terms}},
        tolerations=[{"key": "only", "operator": "Exists"}],
        schedulingGates=[{"name": "example.com/wait"}],
        priorityClassName="system-cluster-critical",
    )
    await source.apply([asked])
    async with replayed_log(federation) as log:
        seen = await log.read_to("the proxy", lambda state: proxy(state, "c1", namespace, "p"))
        assert (seen.gates, seen.pinned_to, seen.requests) == (
            ("example.com/wait",),
            "c2",
            {"cpu": 100},
        )
        assert seen.priority == 2_000_000_000
        assert not seen.is_awaiting_placement, "a gated pod is not queued yet"
        assert seen.constraints.selector == {"zone": "a"}
        wanted = Requirement(key="disk", operator="In", values=("ssd", "nvme"))
        assert seen.constraints.affinity == (NodeSelectorTerm(labels=(wanted,)),)
        keys = {toleration.key for toleration in seen.constraints.tolerations}
        assert "only" in keys

        await source.api.merge(path(namespace, "p"), {"spec": {"schedulingGates": []}})
        await log.read_to(
            "it waits", lambda state: proxy(state, "c1", namespace, "p").is_awaiting_placement
        )
    events = await federation.events("--pod", f"{namespace}/p")
    observed = next(line["event"] for line in events if line["event"]["type"] == "proxy.observed")
    assert {"kind": "ConfigMap", "name": "settings"} in observed["dependencies"]


async def test_a_delegate_is_observed_in_every_phase(federation, namespace):
    source = federation.planes["c1"]
    notes = {"kwok.mcs/exit-code": "3", "kwok.mcs/message": "disk full"}
    asked = pod("p", namespace=namespace, cluster="c2", run_for="3s", annotations=notes)
    await source.apply([asked])
    await source.api.wait_pod("p", "Failed", namespace=namespace)
    await source.kubectl("delete", "pod", "p", "-n", namespace)

    await federation.wait("its end in the log", lambda: _told(federation, namespace, "gone"))
    seen = await _told(federation, namespace, "observed")
    phases = [event["phase"] for event in seen if event.get("phase")]
    assert [phase for n, phase in enumerate(phases) if phase not in phases[:n]] in (
        ["Pending", "Running", "Failed"],
        ["Running", "Failed"],
    )
    assert "disk full" in str(seen[-1]["status"])
    gone = (await _told(federation, namespace, "gone"))[-1]
    assert gone["end"] == "failed"


async def _told(federation, namespace, what):
    lines = await federation.events("--pod", f"{namespace}/p")
    return [line["event"] for line in lines if line["event"]["type"] == f"delegate.{what}"]
