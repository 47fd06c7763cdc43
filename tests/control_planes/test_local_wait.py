"""An elected pod starts whenever a plain pod would, on three real control planes.

Each test has its own namespace and its own tainted nodes. The pods are created in c1.
"""

import asyncio
import itertools

import pytest

from mcs.names import GATE
from tests.control_planes.conftest import opt_in
from tests.control_planes.pods import DOMAIN, condition, path, plain, pod
from tests.control_planes.replayed_log import nodes, replayed_log
from tools.cluster.api import ApiError
from tools.federation import Federation, keep_stopped

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

HOLD = f"{DOMAIN}/hold"
CLUSTER_LABEL = "cluster.clusterset.k8s.io"
NEXT_TO_CACHE = {
    "podAffinity": {
        "requiredDuringSchedulingIgnoredDuringExecution": [
            {
                "labelSelector": {"matchLabels": {"app": "cache"}},
                "topologyKey": "kubernetes.io/hostname",
            }
        ]
    }
}
_numbers = itertools.count(1)


@pytest.fixture(scope="module")
def federation():
    federation = Federation("c1", "c2", "c3", policy={"stuck-after": 3, "backoff": 2})
    asyncio.run(federation.start())
    yield federation
    federation.close()


class Case:
    """A namespace in all clusters, with nodes that only the pods of this namespace can use."""

    def __init__(self, federation):
        self.federation, self.name = federation, f"case-{next(_numbers)}"
        self.source = federation.planes["c1"]

    async def add_node(self, cluster, cpu):
        """Add a node, wait until the scheduler knows it, and return its name."""
        (name,) = await self.federation.planes[cluster].add_nodes(
            1,
            cpu=str(cpu),
            prefix=f"{self.name}-{cluster}-{cpu}",
            labels={"case": self.name},
            taints=[{"key": "case", "value": self.name, "effect": "NoSchedule"}],
        )
        async with replayed_log(self.federation) as log:
            await log.read_to("the node", lambda state: name in nodes(state, cluster))
        return name

    async def create(self, name, *, build=pod, at="c1", **fields):
        tolerations = [{"key": "case", "value": self.name}]
        manifest = build(
            name,
            namespace=self.name,
            nodeSelector={"case": self.name},
            tolerations=tolerations,
            **fields,
        )
        manifest["metadata"]["labels"] = {"app": name}
        return await self.federation.planes[at].api.create(path(self.name), manifest)

    async def wait(self, name, until):
        return await self.source.api.wait(path(self.name, name), until, timeout_s=120)

    async def wait_for_node(self, name):
        running = await self.wait(name, lambda item: item["status"]["phase"] == "Running")
        return running["spec"]["nodeName"]

    async def wait_until_unschedulable(self, name):
        """Wait until autoscalers would react to a pod."""
        return await self.wait(
            name, lambda item: condition(item, "PodScheduled").get("reason") == "Unschedulable"
        )

    async def list_targets(self, name):
        events = await self.federation.events("--pod", f"{self.name}/{name}")
        decisions = (each.get("event", each) for each in events)
        return [each["target"] for each in decisions if each["type"] == "pod.placed"]


@pytest.fixture
def case(federation):
    case = Case(federation)
    asyncio.run(opt_in(federation, case.name))
    yield case
    for plane in federation.planes.values():
        asyncio.run(plane.kubectl("delete", "pods", "--all", "-n", case.name, "--wait=false"))


async def test_a_pod_that_fits_nowhere_is_visible_to_the_autoscaler_and_takes_the_new_node(case):
    await case.create("a", cpu="2")

    await case.wait_until_unschedulable("a")
    waiting = await case.wait("a", lambda item: condition(item, "Ready"))
    node = await case.add_node("c1", 2)

    assert "no cluster takes the pod" in condition(waiting, "Ready")["message"]
    assert await case.wait_for_node("a") == node
    ready = await case.wait("a", lambda item: condition(item, "Ready")["status"] == "True")
    assert "finalizers" not in ready["metadata"]
    assert await case.federation.wait("the placement", lambda: case.list_targets("a")) == ["c1"]


async def test_a_pod_that_waits_in_its_source_still_moves_to_a_cluster_that_gets_room(case):
    await case.create("a", cpu="2")
    await case.wait_until_unschedulable("a")

    await case.add_node("c3", 2)

    assert await case.wait_for_node("a") == "mcs-c3"
    await case.wait("a", lambda item: HOLD not in item["metadata"]["labels"])
    await case.source.api.delete(path(case.name, "a"))
    await case.source.api.wait_gone(path(case.name, "a"))
    assert await case.federation.planes["c3"].api.items(path(case.name)) == []


@pytest.mark.parametrize(("cpus", "cache"), [((2, 8, 4), "c1"), ((8, 4, 2), "c3")])
async def test_a_pod_tries_each_cluster_once_until_it_finds_the_pod_that_it_needs(
    case, cpus, cache
):
    names = [await case.add_node(f"c{number}", cpu) for number, cpu in enumerate(cpus, 1)]
    await case.create("cache", build=plain, at=cache)

    await case.create("a", affinity=NEXT_TO_CACHE)

    assert await case.wait_for_node("a") == (names[0] if cache == "c1" else "mcs-c3")
    targets = await case.list_targets("a")
    assert len(targets) == len(set(targets))


async def test_a_pod_that_failed_everywhere_starts_in_its_source_once_that_is_possible(case):
    node = await case.add_node("c1", 8)
    await case.add_node("c2", 4)
    await case.create("a", affinity=NEXT_TO_CACHE)
    await case.wait("a", lambda item: HOLD in item["metadata"]["labels"])

    await case.create("cache", build=plain)

    assert await case.wait_for_node("a") == node
    assert await case.federation.planes["c2"].api.items(path(case.name)) == []


async def test_a_pod_whose_scheduler_runs_only_in_its_source_is_offered_to_that_scheduler(case):
    node = await case.add_node("c1", 2)
    await case.add_node("c2", 8)
    await case.create("a", schedulerName="packer")

    await case.wait(
        "a", lambda item: "packer" in condition(item, "PodScheduled").get("message", "")
    )
    await case.wait("a", lambda item: not item["spec"].get("schedulingGates"))
    binding = {"metadata": {"name": "a"}, "target": {"name": node}}
    await case.source.api.create(path(case.name, "a") + "/binding", binding)

    assert await case.wait_for_node("a") == node


async def test_a_held_pod_cannot_be_bound_and_keeps_its_hold(case):
    node = await case.add_node("c1", 2)
    await case.create("a", schedulingGates=[{"name": "example.com/last"}])
    await case.wait("a", lambda item: HOLD in item["metadata"]["labels"])
    binding = {"metadata": {"name": "a"}, "target": {"name": node}}
    api, here = case.source.api, path(case.name, "a")
    # The API server reads the hold from its cache.
    await asyncio.sleep(1)

    for url in f"{here}/binding", f"/api/v1/namespaces/{case.name}/bindings":
        with pytest.raises(ApiError, match="mcs holds this pod"):
            await api.create(url, binding)
    with pytest.raises(ApiError, match="only mcs writes"):
        await api.create(
            f"{here}/binding", {**binding, "metadata": {"name": "a", "labels": {HOLD: "x"}}}
        )
    for url in here, f"{here}/status":
        with pytest.raises(ApiError, match="only mcs changes the label"):
            await api.merge(url, {"metadata": {"labels": {HOLD: None}}})
    # The webhook restores the finalizer, so the admission policy has no reason to refuse.
    before = await api.get(here)
    after = await api.merge(here, {"metadata": {"finalizers": None}})
    assert after["metadata"]["finalizers"] == before["metadata"]["finalizers"]
    assert after["metadata"]["labels"][HOLD] == before["metadata"]["labels"][HOLD]
    async with keep_stopped(case.federation.agents["c1"]):
        with pytest.raises(ApiError, match="removes the finalizer"):
            await api.merge(here, {"metadata": {"finalizers": None}})


async def test_a_gate_that_is_opened_only_as_the_last_one_does_not_block_the_pod(case):
    await case.add_node("c1", 2)
    await case.add_node("c2", 8)
    last = {"name": "example.com/last"}
    await case.create("a", schedulingGates=[last])

    await case.wait("a", lambda item: item["spec"]["schedulingGates"] == [last])
    await case.source.api.merge(path(case.name, "a"), {"spec": {"schedulingGates": None}})

    assert await case.wait_for_node("a") == "mcs-c2"


async def test_a_cluster_label_that_a_queue_adds_to_a_gated_pod_selects_that_cluster(case):
    await case.add_node("c1", 2)
    await case.add_node("c2", 8)
    await case.create("a", schedulingGates=[{"name": "kueue.x-k8s.io/admission"}])

    flavor = {"nodeSelector": {CLUSTER_LABEL: "c1"}, "schedulingGates": [{"name": GATE}]}
    await case.source.api.merge(path(case.name, "a"), {"spec": flavor})

    assert await case.wait_for_node("a") == "mcs-c1"


async def test_a_pod_that_fell_back_while_the_agent_was_down_is_adopted(case):
    await case.add_node("c2", 8)
    gang = {f"{DOMAIN}/group": "g", f"{DOMAIN}/group-size": "2"}
    async with keep_stopped(case.federation.agents["c1"]):
        await case.create("a", cpu="4")
        await case.wait_until_unschedulable("a")
        with pytest.raises(ApiError, match="failed calling webhook"):
            await case.create("member", annotations=gang)

    assert await case.wait_for_node("a") == "mcs-c2"


async def test_gated_pods_fall_back_while_no_scheduler_is_active_but_a_gang_stays_whole(case):
    node = await case.add_node("c1", 2)
    await case.add_node("c2", 16)
    gang = {f"{DOMAIN}/group": "g", f"{DOMAIN}/group-size": "2"}
    async with keep_stopped(case.federation.scheduler):
        for name, fields in (
            ("small", {}),
            ("large", {"cpu": "4"}),
            ("first", {"annotations": gang}),
        ):
            assert (await case.create(name, **fields))["spec"]["schedulingGates"]
        assert await case.wait_for_node("small") == node
        await case.wait_until_unschedulable("large")
        assert (await case.create("second", annotations=gang))["spec"]["schedulingGates"]

    for name in "large", "first", "second":
        assert await case.wait_for_node(name) == "mcs-c2"
    assert await case.list_targets("small") == ["c1"]
