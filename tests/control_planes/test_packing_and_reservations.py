"""Packing and node reservations take effect although a default kube-scheduler chooses the nodes.

Each test has its own namespace and its own nodes in c2. Pods from c1 therefore run remotely, and
pods from c2 run locally.
"""

import asyncio
import contextlib
import itertools
import json
from collections import Counter

import pytest

from mcs.admission.hold_policy import HOLD_MESSAGE
from mcs.admission.policies import (
    build_admission_policy,
    build_policy_binding,
    build_refusing_validation,
    build_resource_rule,
)
from tests.control_planes.conftest import opt_in
from tests.control_planes.pods import DOMAIN, condition, path, plain, pod
from tests.control_planes.replayed_log import nodes, replayed_log
from tools.cluster.api import ApiError
from tools.federation import Federation, keep_stopped

pytestmark = pytest.mark.kubernetes

GPU = "nvidia.com/gpu"
REMOTE, LOCAL = "c1", "c2"
SOAK = pytest.mark.soak
_numbers = itertools.count(1)


@pytest.fixture(scope="module")
def federation():
    federation = Federation("c1", "c2", environment={"MCS_RESERVE_AFTER": "2"})
    asyncio.run(federation.start())
    yield federation
    federation.close()


class Case:
    """A namespace in both clusters, and nodes in c2 that only the pods of the namespace select."""

    def __init__(self, federation):
        self.federation, self.name = federation, f"case-{next(_numbers)}"
        self.target = federation.planes["c2"]

    async def add_nodes(self, count, gpus):
        """Add nodes with 8 CPUs for each GPU, and wait until the scheduler knows them."""
        names = await self.target.add_nodes(
            count,
            cpu=str(8 * gpus),
            extended={GPU: str(gpus)},
            prefix=self.name,
            labels={"case": self.name},
        )
        async with replayed_log(self.federation) as log:
            await log.read_to("the nodes", lambda state: {*names} <= nodes(state, "c2").keys())

    def build_pod(self, name, gpus=1, **fields):
        resources = {"requests": {"cpu": str(8 * gpus)}, "limits": {GPU: str(gpus)}}
        manifest = pod(
            name,
            namespace=self.name,
            nodeSelector={"case": self.name},
            container={"resources": resources},
            restartPolicy="Never",
            **fields,
        )
        manifest["metadata"]["labels"] = {"app": name.partition("-")[0]}
        return manifest

    async def create(self, source, name, **fields):
        manifest = self.build_pod(name, **fields)
        await self.federation.planes[source].api.create(path(self.name), manifest)

    async def wait(self, source, name, until):
        api = self.federation.planes[source].api
        return await api.wait(path(self.name, name), until, timeout_s=90)

    async def wait_until_started(self, source, name):
        return await self.wait(source, name, lambda item: item["status"]["phase"] != "Pending")

    async def start_small_pods(self, source, count, **fields):
        names = [f"small-{number}" for number in range(count)]
        for name in names:
            await self.create(source, name, **fields)
        for name in names:
            await self.wait_until_started(source, name)

    async def list_pods_in_target(self, app):
        return await self.target.api.items(f"{path(self.name)}?labelSelector=app%3D{app}")

    async def count_by_node(self, app):
        pods = await self.list_pods_in_target(app)
        return Counter(item["spec"]["nodeName"] for item in pods if "nodeName" in item["spec"])

    async def list_placements(self):
        """Return the placements of this namespace, from a replay that recomputes every cycle."""
        async with replayed_log(self.federation) as log:
            return [event for _, event in log.checker.placed if event.namespace == self.name]

    async def wait_for_reserved_nodes(self):
        def find_nodes(state):
            own = (each for each in state.node_reservations.values() if each.namespace == self.name)
            return {node.name for each in own for node in each.nodes}

        async with replayed_log(self.federation) as log:
            return await log.read_to("the reservation", find_nodes)

    async def split_small_pods(self, node_names):
        """Return the names of the small pods on these nodes, and those of the other small pods."""
        inside, outside = [], []
        for item in await self.list_pods_in_target("small"):
            names = inside if item["spec"]["nodeName"] in node_names else outside
            names.append(item["metadata"]["name"])
        return inside, outside

    async def delete_in_target(self, *names):
        for name in names:
            await self.target.api.delete(path(self.name, name), {"gracePeriodSeconds": 0})

    @contextlib.asynccontextmanager
    async def stream_pods(self, count):
        """Keep `count` short pods in existence, by replacing each one that has finished."""

        async def replace_pods(slot):
            source = (REMOTE, LOCAL)[slot % 2]
            for number in itertools.count():
                name = f"stream-{slot}-{number}"
                await self.create(source, name, run_for="1s")
                await self.wait(source, name, lambda item: item["status"]["phase"] == "Succeeded")

        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(replace_pods(slot)) for slot in range(count)]
            yield
            for task in tasks:
                task.cancel()


@pytest.fixture
def case(federation):
    case = Case(federation)
    asyncio.run(opt_in(federation, case.name))
    yield case
    for plane in federation.planes.values():
        asyncio.run(plane.kubectl("delete", "pods", "--all", "-n", case.name, "--wait=false"))


@contextlib.asynccontextmanager
async def run_scheduler_with(federation, **environment):
    """Restart the scheduler with other settings for the duration of a `with` block."""
    scheduler = federation.scheduler
    original = scheduler.environment

    async def restart(variables):
        async with replayed_log(federation) as log:
            term = log.state.term
            async with keep_stopped(scheduler):
                scheduler.environment = variables
            await log.read_to("the new scheduler", lambda state: state.term > term)

    await restart({**original, **environment})
    try:
        yield
    finally:
        await restart(original)


@pytest.mark.parametrize("source", [REMOTE, LOCAL])
async def test_small_gpu_pods_fill_one_node_after_another_and_leave_room_for_a_large_pod(
    case, source
):
    await case.add_nodes(3, gpus=8)
    if source == REMOTE:
        # kube-scheduler spreads the pods of a Service even more strongly than other pods.
        spec = {"clusterIP": "None", "selector": {"app": "small"}}
        service = {"metadata": {"name": "small"}, "spec": spec}
        await case.target.api.create(f"/api/v1/namespaces/{case.name}/services", service)

    await case.start_small_pods(source, 10)
    await case.create(source, "large", gpus=8)
    await case.wait_until_started(source, "large")

    assert sorted((await case.count_by_node("small")).values()) == [2, 8]
    assert len(await case.list_placements()) == 11


@SOAK
@pytest.mark.parametrize("source", [REMOTE, LOCAL])
async def test_an_explicit_policy_leaves_the_choice_of_the_node_to_kube_scheduler(case, source):
    await case.add_nodes(3, gpus=8)

    async with run_scheduler_with(case.federation, MCS_SCORE="most-replicas"):
        await case.start_small_pods(source, 9)

    assert sorted((await case.count_by_node("small")).values()) == [3, 3, 3]
    for item in await case.list_pods_in_target("small"):
        assert not item["spec"].keys() & {"affinity", "topologySpreadConstraints"}


@SOAK
@pytest.mark.parametrize("mode", ["--server-side=false", "--server-side=true"])
async def test_the_manifest_of_a_local_pod_can_be_applied_again_after_mcs_added_affinity(
    case, mode
):
    await case.add_nodes(1, gpus=1)
    manifest = case.build_pod("small")
    await case.target.kubectl("apply", mode, "-f", "-", stdin=json.dumps(manifest))
    assert "affinity" in (await case.wait_until_started(LOCAL, "small"))["spec"]

    manifest["metadata"]["labels"]["version"] = "2"
    await case.target.kubectl("apply", mode, "-f", "-", stdin=json.dumps(manifest))


@SOAK
@pytest.mark.parametrize("source", [REMOTE, LOCAL])
async def test_a_pod_starts_although_an_admission_policy_refuses_node_affinity(case, source):
    await case.add_nodes(1, gpus=1)
    policy = build_admission_policy(
        case.name,
        rules=[build_resource_rule(["CREATE", "UPDATE"], ["pods"])],
        conditions={"has-affinity": "has(object.spec.affinity)"},
        validations=[build_refusing_validation("no affinity")],
        namespaces={"matchLabels": {"kubernetes.io/metadata.name": case.name}},
    )
    await case.target.apply([policy, build_policy_binding(case.name)])

    async def is_enforced():
        probe = plain("probe", case.name, affinity={})
        try:
            await case.target.api.create(f"{path(case.name)}?dryRun=All", probe)
        except ApiError as error:
            return "no affinity" in str(error)
        return False

    await case.federation.wait("the policy", is_enforced)

    await case.start_small_pods(source, 1)

    assert [each.prefers_node for each in await case.list_placements()] == [True]


@pytest.mark.parametrize(
    ("source", "size"),
    [
        (REMOTE, 1),
        pytest.param(LOCAL, 1, marks=SOAK),
        pytest.param(REMOTE, 2, marks=SOAK),
        pytest.param(LOCAL, 2, marks=SOAK),
    ],
)
async def test_a_large_pod_or_gang_starts_behind_a_stream_of_small_pods(case, source, size):
    gang = {f"{DOMAIN}/group": "large", f"{DOMAIN}/group-size": str(size)} if size > 1 else {}
    names = [f"large-{number}" for number in range(size)]
    await case.add_nodes(size + 1, gpus=4)

    await case.start_small_pods(LOCAL, 4 * (size + 1))
    for name in names:
        await case.create(source, name, gpus=4, annotations=gang)
    reserved = await case.wait_for_reserved_nodes()
    on_reserved, elsewhere = await case.split_small_pods(reserved)

    async with case.stream_pods(4):
        # One pod stays on the reserved nodes, so kube-scheduler would prefer them for the stream.
        await case.delete_in_target(*on_reserved[1:])
        await case.delete_in_target(*elsewhere[:2])
        for slot, stream_source in enumerate((REMOTE, LOCAL)):
            await case.wait_until_started(stream_source, f"stream-{slot}-1")
        await case.delete_in_target(on_reserved[0])
        for name in names:
            await case.wait_until_started(source, name)

    assert (await case.count_by_node("large")).keys() == reserved
    assert reserved.isdisjoint(await case.count_by_node("stream"))
    await case.federation.mcs("verify")


@SOAK
async def test_waiting_pods_leave_a_reserved_node_alone_and_use_other_nodes(case):
    await case.add_nodes(2, gpus=4)
    await case.start_small_pods(LOCAL, 8)
    await case.create(REMOTE, "large", gpus=4)
    (reserved,) = await case.wait_for_reserved_nodes()
    on_reserved, elsewhere = await case.split_small_pods({reserved})
    await case.delete_in_target(*on_reserved[1:])

    for source in (LOCAL, REMOTE):
        await case.create(source, f"late-{source}")
    # The remote pod loses its gate after the usual delay, which shows that the delay has passed.
    await case.wait(REMOTE, "late-c1", lambda item: not item["spec"].get("schedulingGates"))
    assert not await case.count_by_node("late")
    for name in ("large", "late-c1", "late-c2"):
        explanation = await case.federation.mcs("why", f"{case.name}/{name}")
        assert reserved in explanation
        assert f"{case.name}/large" in explanation
        assert "chosen" not in explanation

    await case.delete_in_target(*elsewhere[:2])
    for source in (LOCAL, REMOTE):
        await case.wait_until_started(source, f"late-{source}")
    assert reserved not in await case.count_by_node("late")
    await case.delete_in_target(on_reserved[0])
    await case.wait_until_started(REMOTE, "large")


@SOAK
async def test_a_pod_without_a_gate_is_held_behind_a_reservation_until_the_scheduler_stops(case):
    await case.add_nodes(1, gpus=2)
    await case.start_small_pods(LOCAL, 2)
    async with run_scheduler_with(case.federation, MCS_RESERVE_AFTER="0"):
        await case.create(REMOTE, "large", gpus=2)
        # Pods that are created in the same second are queued in the order of their random UIDs.
        await case.wait(REMOTE, "large", lambda item: not item["spec"].get("schedulingGates"))
        await case.create(LOCAL, "late")
        await case.wait(LOCAL, "late", lambda item: not item["spec"].get("schedulingGates"))

    await case.wait(LOCAL, "late", lambda item: f"{DOMAIN}/hold" in item["metadata"]["labels"])
    await case.delete_in_target("small-0")
    await case.wait(
        LOCAL,
        "late",
        lambda item: HOLD_MESSAGE in condition(item, "PodScheduled").get("message", ""),
    )

    async with keep_stopped(case.federation.scheduler):
        await case.wait_until_started(LOCAL, "late")
