"""Local elected pods behave like ordinary pods, even while mcs is unavailable."""

import asyncio
import json

import pytest

from tests.control_planes.pod_messages import event_messages
from tests.control_planes.pods import DOMAIN, condition, path, plain, pod
from tools.cluster.api import ApiError
from tools.cluster.controlplane import KubectlFailed
from tools.federation import Federation

pytestmark = pytest.mark.kubernetes

# These fields always differ, because each pod's token volume has a unique name.
OWN = {"nodeName", "volumes", "containers"}
AVOIDS_GERMANY = {
    "nodeAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": {
            "nodeSelectorTerms": [
                {"matchExpressions": [{"key": "country", "operator": "NotIn", "values": ["de"]}]}
            ]
        }
    }
}


@pytest.fixture(scope="module")
def federation():
    federation = Federation(
        "c1", "c2", policy={"stuck-after": 10}, environment={"MCS_LABEL": "country=de"}
    )

    async def start():
        await federation.start()
        await federation.planes["c1"].add_nodes(1)
        await federation.planes["c2"].add_nodes(1, cpu="8")

    try:
        asyncio.run(start())
        yield federation
    finally:
        federation.close()


async def test_an_elected_pod_that_runs_locally_has_the_same_spec_as_an_ordinary_pod(federation):
    home = federation.planes["c1"]
    await home.apply([plain("twin", "default"), pod("web", namespace="default", cluster="c1")])
    twin = await home.api.wait_pod("twin", "Running")
    elected = await home.api.wait_pod("web", "Running")

    assert len(await home.api.items(path("default"))) == 2
    assert elected["spec"]["nodeName"].startswith("node-")
    assert {key: elected["spec"].get(key) for key in twin["spec"].keys() - OWN} == {
        key: twin["spec"][key] for key in twin["spec"].keys() - OWN
    }
    assert elected["spec"].keys() == twin["spec"].keys()
    assert not elected["metadata"].get("finalizers")
    added = elected["metadata"]["annotations"].keys() - twin["metadata"]["annotations"].keys()
    assert {key.partition("/")[0] for key in added} == {DOMAIN}

    await home.kubectl("delete", "pod", "twin", "web", "--grace-period=1")


async def test_new_elected_pods_run_in_their_source_cluster_while_nats_is_down(federation):
    home = federation.planes["c1"]
    await home.apply([pod("early", namespace="default", cluster="c1")])
    await home.api.wait_pod("early", "Running")
    await home.apply([pod("waiting", namespace="default", cpu="64")])
    await home.api.wait("/api/v1/nodes/mcs-c1", bool)

    federation.nats.kill()
    try:
        create = ("create", "-f", "-", "--warnings-as-errors", "--dry-run=server")
        with pytest.raises(KubectlFailed, match=r"NATS at .* is unreachable, so it runs in this"):
            await home.kubectl(*create, stdin=json.dumps(pod("warned", namespace="default")))
        federation.agents["c1"].kill()
        await home.apply([pod("late", namespace="default"), pod("told", namespace="default")])
        late = await home.api.wait_pod("late", "Running")
        assert late["spec"]["nodeName"].startswith("node-")
        assert late["metadata"].keys().isdisjoint({"finalizers", "labels"})
        with pytest.raises(ApiError, match=r"failed calling webhook .*connection refused"):
            await home.apply([pod("there", namespace="default", cluster="c2")])
        with pytest.raises(ApiError, match="uses a cluster label"):
            await home.apply([pod("abroad", namespace="default", affinity=AVOIDS_GERMANY)])
        with pytest.raises(ApiError, match="could run twice"):
            await home.api.merge(path("default", "waiting"), {"spec": {"schedulingGates": []}})
        await home.kubectl("delete", "pod", "early", "late", "--grace-period=1")
    finally:
        await federation.nats.start()
        await federation.agents["c1"].start()

    (said,) = await event_messages(home, "default", "told", "NotElected")
    assert "pods are elected when they are created, and only if mcs is available" in said
    assert (await home.api.wait_pod("told", "Running"))["spec"]["nodeName"].startswith("node-")
    await home.kubectl("delete", "pod", "told", "waiting", "--grace-period=1")


async def test_a_pod_is_placed_after_its_user_removes_their_own_gate(federation):
    home, apply = federation.planes["c1"], ("apply", "-f", "-")
    large = pod("held", namespace="default", cpu="5")
    held = {**large, "spec": {**large["spec"], "schedulingGates": [{"name": "example.com/hold"}]}}
    await home.kubectl(*apply, stdin=json.dumps(held))

    await home.kubectl(*apply, stdin=json.dumps(large))

    assert (await home.api.wait_pod("held", "Running"))["spec"]["nodeName"] == "mcs-c2"
    await home.kubectl("delete", "pod", "held", "--grace-period=1")


async def test_the_delegate_of_a_gated_pod_has_the_same_spec_as_an_ordinary_pod_in_the_target(
    federation,
):
    home, there = federation.planes["c1"], federation.planes["c2"]
    selector = {"kubernetes.io/os": "linux"}
    toleration = {"key": "spot", "operator": "Exists", "effect": "NoExecute"}
    limited = {**toleration, "key": "slow", "tolerationSeconds": 60}
    written = {"nodeSelector": selector, "tolerations": [toleration, limited]}
    await there.apply([plain("twin", "default", cpu="5", **written)])
    await home.apply([pod("big", namespace="default", cluster="c1", cpu="3")])
    await home.api.wait_pod("big", "Running")
    await home.apply([pod("away", namespace="default", cpu="2500m", **written)])

    shown = await home.api.wait_pod("away", "Running")
    delegate = await there.api.get(path("default", "c1-default-away"))
    twin = await there.api.wait_pod("twin", "Running")

    assert shown["spec"]["nodeName"] == "mcs-c2"
    assert shown["spec"]["nodeSelector"] == {**selector, "virtual-kubelet.io/provider": "mcs"}
    assert shown["spec"]["schedulerName"] == "default-scheduler"
    assert "schedulingGates" not in shown["spec"]
    assert delegate["spec"]["nodeSelector"] == selector
    assert tolerations(delegate) == tolerations(twin)
    # The delegate's hostname is set to that of the original pod.
    assert delegate["spec"].keys() == twin["spec"].keys() | {"hostname"}

    await home.kubectl("delete", "pod", "away", "big", "--grace-period=1")
    await there.kubectl("delete", "pod", "twin", "--grace-period=1")
    await there.api.wait_gone(path("default", "c1-default-away"))


async def test_a_pod_moves_to_another_cluster_if_no_local_node_satisfies_its_pod_affinity(
    federation,
):
    home, there = federation.planes["c1"], federation.planes["c2"]
    near = {
        "labelSelector": {"matchLabels": {"app": "db"}},
        "topologyKey": "kubernetes.io/hostname",
    }
    affinity = {"podAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [near]}}
    database = plain("db", "default")
    database["metadata"]["labels"] = {"app": "db"}
    await there.apply([database])
    await federation.mcs("cluster", "cordon", "c2")
    await home.apply([pod("cache", namespace="default", affinity=affinity)])
    await home.api.wait(path("default", "cache"), unschedulable)
    await federation.mcs("cluster", "uncordon", "c2")

    shown = await home.api.wait_pod("cache", "Running", timeout_s=60)

    assert shown["spec"]["nodeName"] == "mcs-c2"
    delegate = await there.api.get(path("default", "c1-default-cache"))
    assert delegate["spec"]["affinity"] == affinity


async def test_node_affinity_and_namespace_annotations_select_clusters_by_name(federation):
    home, there = federation.planes["c1"], federation.planes["c2"]
    await home.kubectl("annotate", "namespace", "default", f"{DOMAIN}/prefer=c1")

    def near(name):
        return {"key": "cluster.clusterset.k8s.io", "operator": "In", "values": [name]}

    required = {"nodeSelectorTerms": [{"matchExpressions": [near("c1")]}]}
    preferred = [{"weight": 100, "preference": {"matchExpressions": [near("c1")]}}]
    affinity = {
        "there": {"nodeSelector": {"cluster.clusterset.k8s.io": "c2"}},
        "here": {"requiredDuringSchedulingIgnoredDuringExecution": required},
        "rather": {"preferredDuringSchedulingIgnoredDuringExecution": preferred},
    }
    await home.apply(
        [
            pod("there", namespace="default", **affinity["there"]),
            pod("here", namespace="default", affinity={"nodeAffinity": affinity["here"]}),
            pod("rather", namespace="default", affinity={"nodeAffinity": affinity["rather"]}),
        ]
    )

    nodes = {
        name: (await home.api.wait_pod(name, "Running"))["spec"]["nodeName"] for name in affinity
    }
    assert nodes["there"] == "mcs-c2"
    assert nodes["here"] == "mcs-c1"
    assert nodes["rather"].startswith("node-")
    delegate = await there.api.get(path("default", "c1-default-there"))
    assert not delegate["spec"].get("nodeSelector")

    # c2 has more free capacity, so only the namespace's preference keeps this pod local.
    await home.apply([pod("silent", namespace="default")])
    silent = await home.api.wait_pod("silent", "Running")
    assert silent["spec"]["nodeName"].startswith("node-")

    await home.kubectl("annotate", "namespace", "default", f"{DOMAIN}/prefer-")
    await home.kubectl("delete", "pod", "silent", *affinity, "--grace-period=1")


def tolerations(found):
    """Return a pod's tolerations in a form that ignores their order."""
    return sorted(found["spec"]["tolerations"], key=str)


def unschedulable(found):
    return condition(found, "PodScheduled").get("reason") == "Unschedulable"
