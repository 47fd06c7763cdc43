"""Kubelets run, stop and report pods."""

import asyncio
import json

import pytest

from mcs.errors import Unreachable
from mcs.kubernetes.kinds import EVENTS, PODS
from mcs.testing.kubelet import (
    EXIT_CODE,
    MAX_STOP_S,
    RUN_FOR,
    SIGTERM,
    UNKNOWN,
    Kubelet,
    PodStartFailure,
)
from tests.testing.small_cluster import SmallCluster
from tools.polling import eventually


def state(pod):
    (status,) = json.loads(bytes(pod.status.container_statuses))
    return status["state"]


async def delete(world, name, **options):
    await world.cluster.delete(PODS, name, namespace="default", **options)


async def gone(world, name):
    return all(pod.metadata.name != name for pod in await world.pods())


async def test_a_pod_runs_for_its_annotated_duration():
    world = SmallCluster()
    async with world.running():
        await world.create("a", annotations={RUN_FOR: "10"})
        running = await world.reaches("a", "Running")
        begun = world.clock.monotonic()
        assert "running" in state(running)
        assert {c.type: c.status for c in running.status.conditions}["Ready"] == "True"
        ended = await world.reaches("a", "Succeeded")

    assert 9.9 <= world.clock.monotonic() - begun <= 10.2
    assert state(ended)["terminated"]["exitCode"] == 0
    assert {c.type: c.status for c in ended.status.conditions}["Ready"] == "False"


async def test_a_nonzero_exit_code_fails_the_pod():
    world = SmallCluster()
    async with world.running():
        await world.create("a", annotations={RUN_FOR: "1", EXIT_CODE: "3"})
        ended = await world.reaches("a", "Failed")

    assert state(ended)["terminated"]["exitCode"] == 3


async def test_a_pod_without_a_duration_runs_until_it_is_deleted():
    world = SmallCluster()
    async with world.running():
        await world.create("a")
        running = await world.reaches("a", "Running")
        await world.clock.sleep(3600)
        assert (await world.get("a")).status == running.status
        await delete(world, "a")
        begun = world.clock.monotonic()
        async with world.cluster.watch(PODS, since=running.metadata.resource_version) as events:
            async for event in events:
                if event.change == "DELETED":
                    break

    assert MAX_STOP_S <= world.clock.monotonic() - begun <= MAX_STOP_S + 0.5
    assert event.object.status.phase == "Failed"
    assert state(event.object)["terminated"]["exitCode"] == SIGTERM


async def test_a_deletion_with_grace_zero_is_immediate():
    world = SmallCluster()
    async with world.running():
        await world.create("a")
        await world.reaches("a", "Running")
        begun = world.clock.monotonic()
        await delete(world, "a", grace_s=0)
        await eventually(lambda: gone(world, "a"))

    assert world.clock.monotonic() - begun < 0.5


async def test_an_ended_pod_keeps_its_phase_when_deleted():
    world = SmallCluster()
    async with world.running():
        await world.create("a", annotations={RUN_FOR: "1"})
        ended = await world.reaches("a", "Succeeded")
        await delete(world, "a")
        async with world.cluster.watch(PODS, since=ended.metadata.resource_version) as events:
            async for event in events:
                if event.change == "DELETED":
                    break

    assert event.object.status.phase == "Succeeded"


async def test_pods_of_other_nodes_are_not_changed():
    world = SmallCluster()
    async with world.running(world.kubelet):
        await world.create("a", nodeName="mcs-other")
        await world.clock.sleep(60)
        assert (await world.get("a")).status.phase == "Pending"


async def test_running_pods_finish_on_time_after_the_simulated_kubelet_restarts():
    world = SmallCluster()
    async with world.running():
        await world.create("a", annotations={RUN_FOR: "100"})
        await world.reaches("a", "Running")
        begun = world.clock.monotonic()
    again = Kubelet(world.cluster, world.clock, world.nodes)
    tasks = [asyncio.create_task(again.run())]
    await world.reaches("a", "Succeeded")
    for task in tasks:
        task.cancel()

    assert 98 <= world.clock.monotonic() - begun <= 102


async def test_an_api_server_outage_delays_status_updates_but_does_not_lose_them():
    world = SmallCluster()

    async def fail(request):
        if request.verb == "patch" and world.clock.monotonic() < 50:
            raise Unreachable("not now")

    world.cluster.before = fail
    async with world.running():
        await world.create("a", annotations={RUN_FOR: "1"})
        await world.reaches("a", "Succeeded")

    assert 50 <= world.clock.monotonic() <= 53


@pytest.mark.parametrize(
    ("trouble", "reason"),
    [
        (PodStartFailure.CONFIG, "CreateContainerConfigError"),
        (PodStartFailure.MOUNT, "ContainerCreating"),
    ],
)
async def test_a_pod_starts_once_the_injected_failure_is_cleared(trouble, reason):
    world = SmallCluster()
    world.kubelet.trouble = trouble
    async with world.running():
        await world.create("a")
        await world.clock.sleep(5)
        assert state(await world.get("a"))["waiting"]["reason"] == reason
        world.kubelet.trouble = None
        await world.reaches("a", "Running")

    events = (await world.cluster.list(EVENTS)).items
    assert {event.reason for event in events} == (
        {"FailedMount"} if trouble.value == "mount" else set()
    )


async def test_the_kubelet_fails_pods_that_it_rejects_or_that_are_deleted_before_starting():
    world = SmallCluster()
    world.kubelet.trouble = PodStartFailure.REFUSED
    async with world.running():
        await world.create("a")
        assert (await world.reaches("a", "Failed")).status.reason == "OutOfcpu"
        world.kubelet.trouble = PodStartFailure.CONFIG
        await world.create("b")
        await world.clock.sleep(5)
        async with world.cluster.watch(
            PODS, since=(await world.get("b")).metadata.resource_version
        ) as events:
            await delete(world, "b")
            async for event in events:
                if event.object.status.phase == "Failed":
                    assert state(event.object)["terminated"] == UNKNOWN
                    return
