"""Each workload operation has its effect on the clusters, even after an API server outage."""

import asyncio

import msgspec
import pytest

from mcs.events import SCHEMA, codec
from mcs.events.observations import OperatorCommanded
from mcs.kubernetes.kinds import NODES, PODS
from mcs.ports import Stream
from mcs.testing.virtual_time import run_virtually
from simulator.cluster_plan import ClusterPlan
from simulator.clusters import NAMESPACE
from simulator.fault_phase import FaultPhase
from simulator.plan import (
    Burst,
    CloseNamespace,
    CordonCluster,
    CordonNode,
    DeleteDelegate,
    DeletePod,
    Gang,
    Job,
    OpenGate,
    ReleasePod,
    RemoveCluster,
    RemoveNode,
    StopAgents,
    Upgrade,
)
from simulator.users import Users
from simulator.world import World
from tests.simulator.plans import FAULT_FREE_PLAN

BURST = Burst(at_s=0, cluster="c1", name="b", count=2, milli=100, run_s=50)


def run_scenario(scenario, plan=FAULT_FREE_PLAN):
    """Run a world for five seconds, and then run `scenario(world, users)` in it."""

    async def main():
        world = World(plan)
        running = asyncio.create_task(world.run())
        await asyncio.sleep(5)
        try:
            await scenario(world, Users(world, FaultPhase()))
        finally:
            running.cancel()
            await asyncio.wait({running})

    run_virtually(main())


async def pods(world, cluster):
    found = (await world.clusters[cluster].api.list(PODS, namespace=NAMESPACE)).items
    return {pod.metadata.name: pod for pod in found}


def test_a_burst_of_pods_is_created_and_runs_after_an_api_server_outage():
    async def scenario(world, users):
        world.clusters["c1"].api.stop()
        asyncio.get_running_loop().call_later(3, world.clusters["c1"].api.start)
        await users.perform(BURST)
        await asyncio.sleep(20)
        proxies = await pods(world, "c1")
        assert {proxies[name].status.phase for name in ("b-0", "b-1")} == {"Running"}

    run_scenario(scenario)


def test_an_elected_pod_runs_remotely_if_ordinary_pods_fill_its_source_cluster_first():
    async def scenario(world, users):
        async def create_competitors():
            await asyncio.sleep(0.008)
            await users.perform(msgspec.structs.replace(BURST, name="r", milli=800, plain=True))

        pod = msgspec.structs.replace(BURST, count=1, milli=600)
        await asyncio.gather(users.perform(pod), create_competitors())
        await asyncio.sleep(30)
        nodes = {name: pod.spec.node_name for name, pod in (await pods(world, "c1")).items()}
        assert nodes == {"b-0": "mcs-c2", "r-0": "c1-n1", "r-1": "c1-n1"}
        assert "a local pod returned to the queue" in world.mechanisms.reached

    sizes = {"c1": 2000, "c2": 1000}
    clusters = tuple(ClusterPlan(name=name, nodes=(size,)) for name, size in sizes.items())
    run_scenario(scenario, FAULT_FREE_PLAN.replace(clusters=clusters))


def test_gated_pod_runs_after_its_gate_is_removed():
    async def scenario(world, users):
        gated = Burst(at_s=0, cluster="c1", name="g", count=1, milli=100, run_s=1, gate_s=4)
        operation = asyncio.create_task(users.perform(gated))
        await asyncio.sleep(3)
        assert [each.name for each in (await pods(world, "c1"))["g-0"].spec.scheduling_gates]
        await operation
        await asyncio.sleep(5)
        assert (await pods(world, "c1"))["g-0"].status.phase == "Succeeded"

    run_scenario(scenario)


def test_a_gang_waits_for_late_members():
    async def scenario(world, users):
        shape = {"count": 3, "size": 3, "milli": 100, "run_s": 50}
        gang = Gang(at_s=0, cluster="c1", name="g", late=1, late_s=6, **shape)
        operation = asyncio.create_task(users.perform(gang))
        await asyncio.sleep(4)
        proxies = await pods(world, "c1")
        assert {proxies[name].status.phase for name in ("g-0", "g-1")} == {"Pending"}
        assert len(proxies) == 2
        await operation
        await asyncio.sleep(5)
        clusters = {each.spec.node_name for each in (await pods(world, "c1")).values()}
        assert len(clusters) == 1 and "" not in clusters

    run_scenario(scenario)


def test_members_of_a_gang_may_have_different_requests():
    async def scenario(world, users):
        shape = {"count": 4, "size": 4, "milli": 100, "run_s": 50}
        await users.perform(Gang(at_s=0, cluster="c1", name="g", other_milli=300, **shape))
        created = await pods(world, "c1")
        requests = [
            created[f"g-{n}"].spec.containers[0].resources.requests["cpu"] for n in range(4)
        ]
        assert requests == ["100m", "300m", "100m", "300m"]

    run_scenario(scenario)


@pytest.mark.parametrize("size", [0, 2])
def test_job_replaces_failed_pods_until_it_completes(size):
    """Recovery does not wait for a Job that is a gang, because the gang may never be complete."""

    async def scenario(world, users):
        shape = {"completions": 2, "failures": 1, "milli": 100, "run_s": 1, "size": size}
        job = Job(at_s=0, cluster="c1", name="j", **shape)
        operation = asyncio.create_task(users.perform(job))
        await asyncio.sleep(1)
        assert users.jobs == (set() if size else {"j"})
        await operation
        assert users.jobs == set()
        phases = {name: pod.status.phase for name, pod in (await pods(world, "c1")).items()}
        wanted = {"j-0-0": "Failed", "j-0-1": "Succeeded", "j-1-0": "Failed", "j-1-1": "Succeeded"}
        assert wanted.items() <= phases.items()

    run_scenario(scenario)


def test_deleting_either_the_proxy_or_the_delegate_removes_the_pod():
    async def scenario(world, users):
        # No pod exists yet, so this operation does nothing.
        await users.perform(DeletePod(at_s=0, number=3))
        await users.perform(BURST)
        await asyncio.sleep(3)
        await users.perform(DeletePod(at_s=0, number=0))
        await asyncio.sleep(10)
        assert "b-0" not in await pods(world, "c1")
        await users.perform(DeleteDelegate(at_s=0, number=0, grace_s=0))
        await asyncio.sleep(10)
        # The proxy is evicted because its delegate was deleted.
        assert "b-1" not in await pods(world, "c1")

    run_scenario(scenario)


def test_a_simulated_user_can_temporarily_cordon_or_remove_a_node():
    async def scenario(world, users):
        cluster = world.clusters["c2"].api

        async def cordoned():
            nodes = (await cluster.list(NODES)).items
            return [node.metadata.name for node in nodes if node.spec.unschedulable]

        item = CordonNode(at_s=0, cluster="c2", number=0, for_s=5)
        operation = asyncio.create_task(users.perform(item))
        await asyncio.sleep(1)
        assert await cordoned() == ["c2-n1"]
        await operation
        assert await cordoned() == []
        item = CordonNode(at_s=0, cluster="c2", number=1, for_s=5, virtual=True)
        operation = asyncio.create_task(users.perform(item))
        await asyncio.sleep(1)
        assert await cordoned() == ["mcs-c2"]
        await operation

        operation = asyncio.create_task(
            users.perform(RemoveNode(at_s=0, cluster="c2", number=0, for_s=5))
        )
        await asyncio.sleep(1)
        assert world.clusters["c2"].nodes == set()
        await operation
        assert world.clusters["c2"].nodes == {"c2-n1x"}

    run_scenario(scenario)


def test_a_simulated_user_can_cordon_a_cluster_with_an_operator_command():
    async def scenario(world, users):
        await users.perform(CordonCluster(at_s=0, cluster="c2", for_s=5))
        verbs = []
        for stored in world.broker.streams[Stream.OBSERVATIONS].messages:
            frame, _ = codec.decode_observation(stored.subject, stored.data)
            verbs += [each.verb for each in frame.events if isinstance(each, OperatorCommanded)]
        assert verbs == ["cordon", "uncordon"]

    run_scenario(scenario)


def test_a_simulated_user_can_stop_and_restart_the_agents_of_a_cluster():
    async def scenario(world, users):
        operation = asyncio.create_task(users.perform(StopAgents(at_s=0, cluster="c2", for_s=20)))
        await asyncio.sleep(10)
        state = world.schedulers["scheduler-1"].state
        assert state.membership.members["c2"].left
        await operation
        await asyncio.sleep(10)
        assert not state.membership.members["c2"].left

    run_scenario(scenario)


def test_a_simulated_user_can_release_a_proxy_with_an_operator_command():
    async def scenario(world, users):
        await users.perform(BURST)
        await asyncio.sleep(3)
        # Stop the target's API server, so that its agent cannot report the end of the delegate.
        world.clusters["c2"].api.stop()
        await users.perform(ReleasePod(at_s=0, number=0))
        await asyncio.sleep(20)
        assert "b-0" not in await pods(world, "c1")

    run_scenario(scenario)


@pytest.mark.parametrize("cut", [False, True], ids=["dead", "cut off"])
def test_a_cluster_is_removed_and_rejoins_the_federation(cut):
    async def scenario(world, users):
        state = world.schedulers["scheduler-1"].state
        removal = RemoveCluster(at_s=0, cluster="c2", cut=cut, silent_s=1, for_s=10)
        operation = asyncio.create_task(users.perform(removal))
        await asyncio.sleep(5)
        assert state.membership.members["c2"].removed
        await operation
        await asyncio.sleep(30)
        assert not state.membership.members["c2"].removed

    run_scenario(scenario)


def test_disabled_namespace_gets_no_delegates_until_it_is_enabled():
    async def scenario(world, users):
        closing = asyncio.create_task(users.perform(CloseNamespace(at_s=0, cluster="c2", for_s=10)))
        await asyncio.sleep(0.5)
        pinned = msgspec.structs.replace(BURST, pin="c2")
        await users.perform(pinned)
        await asyncio.sleep(2)
        frames = [stored.data for stored in world.broker.streams[Stream.DECISIONS].messages]
        assert any(b"namespace-not-enabled" in data for data in frames)
        assert await pods(world, "c2") == {}
        await closing
        await asyncio.sleep(20)
        assert len(await pods(world, "c2")) == 2

    run_scenario(scenario)


def test_pod_runs_locally_after_a_user_removes_the_mcs_gate():
    async def scenario(world, users):
        await users.perform(msgspec.structs.replace(BURST, name="w", count=1, milli=9000))
        await asyncio.sleep(3)
        await users.perform(OpenGate(at_s=0, number=0))
        await world.clusters["c1"].add_node("large", 9500)
        await asyncio.sleep(10)
        pod = (await pods(world, "c1"))["w-0"]
        assert (pod.spec.node_name, pod.status.phase) == ("large", "Running")
        assert not pod.metadata.finalizers

    run_scenario(scenario)


def test_schedulers_use_the_current_schema_only_after_their_upgrade():
    upgrade = Upgrade(at_s=0, for_s=1)

    async def scenario(world, users):
        schemas = [world.schedulers["scheduler-1"].state.schema]
        await users.perform(upgrade)
        await asyncio.sleep(10)
        schemas.append(world.schedulers["scheduler-1"].state.schema)
        assert schemas == [SCHEMA - 1, SCHEMA]

    run_scenario(scenario, FAULT_FREE_PLAN.replace(workload=(upgrade,)))


@pytest.mark.parametrize("schema", [1, 2])
def test_simulated_agents_of_an_older_version_create_delegates_even_for_local_pods(schema):
    upgrade = Upgrade(at_s=0, for_s=1, agents=schema)

    async def scenario(world, users):
        await users.perform(msgspec.structs.replace(BURST, count=1, pin="c1"))
        await asyncio.sleep(3)
        await users.perform(upgrade)
        await asyncio.sleep(20)
        await users.perform(msgspec.structs.replace(BURST, name="n", count=1, pin="c1"))
        await asyncio.sleep(3)
        nodes = {name: pod.spec.node_name for name, pod in (await pods(world, "c1")).items()}
        assert nodes == {"b-0": "mcs-c1", "c1-work-b-0": "c1-n1", "n-0": "c1-n1"}

    run_scenario(scenario, FAULT_FREE_PLAN.replace(workload=(upgrade,)))
