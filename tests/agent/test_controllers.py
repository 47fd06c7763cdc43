"""Tests for the life of a pod with an in-memory scheduler, two agents and a kubelet.

c1 is the source, and c2 is the target.
"""

import asyncio

from mcs.errors import Forbidden, Unreachable
from mcs.kubernetes.kinds import PODS
from mcs.names import format_virtual_node_name
from mcs.settings import SOURCE, TARGET
from mcs.testing.kubelet import EXIT_CODE, RUN_FOR
from tests.support.agent_federation import DELEGATE, Federation
from tests.support.members import settled
from tools.polling import eventually

BOUND_S = 60.0
# A run time in seconds that is long enough to be observed even on a stalled machine.
AWHILE = "1.5"
NODE = format_virtual_node_name("c2")


async def test_an_agent_that_is_source_and_target_reads_each_nats_subject_only_once():
    world = Federation()
    agent = world.agent(world.source, SOURCE, TARGET)
    running = asyncio.create_task(agent.run())
    try:
        (connection,) = world.broker.connections
        await eventually(lambda: settled_readers(connection))
        subjects = [reader._subject for reader in connection.readers]
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)

    assert sorted(subjects) == [
        "mcs.dec.*.c1",
        "mcs.dec._._",
        "mcs.dec.c1.*",
        "mcs.obs.*.cluster",
        "mcs.obs.*.delegate.c1",
        "mcs.obs.c1.cluster",
        "mcs.obs.c1.delegate.*",
    ]


async def settled_readers(connection):
    """Return whether all controllers of the agent have started reading the log."""
    before = len(connection.readers)
    await settled()
    return before and len(connection.readers) == before


async def test_a_pod_runs_in_another_cluster_and_is_released_after_its_deletion():
    async with Federation().running() as world:
        await world.submit(**{RUN_FOR: AWHILE})
        pod = await world.shows("Running")
        assert pod.spec.node_name == NODE
        assert (await world.delegate()).spec.node_name == "n1"
        await world.shows("Succeeded")

        await world.source.delete(PODS, "a", namespace="default")
        await world.both_gone()

        decided = [tag for tag in world.log() if tag.split(".")[0] in {"pod", "placement", "proxy"}]
        if decided[0] == "pod.deferred":
            # The pod was created before the first resyncs of the clusters.
            del decided[0]
        assert decided == ["pod.placed", "placement.withdrawn", "proxy.released"]


async def test_a_proxy_is_marked_failed_when_its_delegate_fails():
    async with Federation().running() as world:
        await world.submit(**{RUN_FOR: "0.1", EXIT_CODE: "3"})

        pod = await world.shows("Failed")
        assert b'"exitCode":3' in bytes(pod.status.container_statuses)


async def test_deleting_a_running_proxy_deletes_its_delegate():
    async with Federation().running() as world:
        await world.submit()
        await world.shows("Running")
        await world.source.delete(PODS, "a", namespace="default", grace_s=1)

        await world.both_gone()


async def test_a_proxy_is_evicted_when_someone_other_than_mcs_deletes_its_delegate():
    async with Federation().running() as world:
        await world.submit()
        await world.shows("Running")
        await world.target.delete(PODS, DELEGATE, namespace="default", grace_s=1)

        await world.both_gone()
        assert "proxy.evicted" in world.log()


async def test_a_rejected_delegate_is_retried_and_its_proxy_shows_the_reason():
    refusing = True

    def quota(request):
        if refusing and request.verb == "create" and request.kind is PODS:
            raise Forbidden("pods is forbidden: exceeded quota: small", code=403)

    world = Federation()
    world.target.validators.append(quota)
    async with world.running():
        await world.submit()

        async def explained():
            pod = await world.proxy()
            return any("exceeded quota" in (c.message or "") for c in pod.status.conditions or ())

        await eventually(explained)
        refusing = False
        await world.shows("Running")


async def test_an_executor_killed_in_the_middle_of_a_create_leaves_one_delegate():
    world = Federation()
    hit = asyncio.Event()

    async def lose(request):
        if request.verb == "create" and request.kind is PODS:
            hit.set()
            raise Unreachable("connection reset")

    world.target.after = lose
    async with world.running():
        await world.submit()
        await asyncio.wait_for(hit.wait(), BOUND_S)
        await world.kill("c2")
        world.target.after = None
        first = await world.delegate()
        world.start("c2")

        await world.shows("Running")
        assert (await world.delegate()).metadata.uid == first.metadata.uid


async def test_a_restarted_source_agent_updates_proxies_whose_delegates_have_finished():
    async with Federation().running() as world:
        await world.submit(**{RUN_FOR: AWHILE})
        await world.shows("Running")
        await world.kill("c1")

        async def ended():
            return (await world.delegate()).status.phase == "Succeeded"

        await eventually(ended)
        world.start("c1")
        await world.shows("Succeeded")


async def test_no_pod_is_deleted_during_an_outage_of_the_log():
    async with Federation().running() as world:
        await world.submit()
        await world.shows("Running")
        for connection in list(world.broker.connections):
            connection.cut()
        await settled()
        for connection in list(world.broker.connections):
            connection.mend()
        await settled()

        assert (await world.proxy()).metadata.deletion_timestamp is None
        assert (await world.delegate()).metadata.deletion_timestamp is None
        await world.source.delete(PODS, "a", namespace="default", grace_s=1)
        await world.both_gone()
