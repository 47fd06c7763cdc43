"""Connections survive the maintenance of installed relays, and end soon if a replica dies.

The tests build on each other.
"""

import asyncio
import contextlib
import json

import pytest

from mcs.settings import RelaySettings
from tests.containers.served_pods import ECHO_PORT, build_pod, build_server, build_service
from tests.install.installed_relays import (
    INSTALL,
    RELAYS,
    change_relays,
    echo,
    list_relay_uids,
    wait_until_old_relays_are_gone,
)
from tests.install.recorded_settings import succeed

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "coredns"),
    pytest.mark.in_order,
]


@contextlib.asynccontextmanager
async def connect(clusters, count=1):
    """Open working connections to the remote pod, through its stand-in and both relays."""
    pod, connections = await clusters.planes["c1"].api.get("/api/v1/namespaces/default/pods/a"), []
    try:
        for _ in range(count):
            connections.append(await asyncio.open_connection(pod["status"]["podIP"], ECHO_PORT))
            assert await echo(*connections[-1])
        yield connections
    finally:
        for _, writer in connections:
            writer.transport.abort()


async def keep_connecting(clusters):
    while True:
        async with connect(clusters):
            await asyncio.sleep(0.2)


async def test_mcs_install_keeps_the_grace_period_of_the_relay(clusters):
    await succeed(clusters, INSTALL)
    patch = {"spec": {"template": {"spec": {"terminationGracePeriodSeconds": 3600}}}}
    await change_relays(clusters, "patch", f"--patch={json.dumps(patch)}")

    await succeed(clusters, INSTALL)

    await wait_until_old_relays_are_gone(clusters)
    pods = await clusters.planes["c1"].api.items(RELAYS)
    assert [pod["spec"]["terminationGracePeriodSeconds"] for pod in pods] == [3600, 3600]


async def test_mcs_install_does_not_restart_or_wait_for_a_paused_relay(clusters):
    before = await list_relay_uids(clusters)
    await change_relays(clusters, "rollout", "pause")
    patch = {"spec": {"template": {"metadata": {"annotations": {"version": "next"}}}}}
    await change_relays(clusters, "patch", f"--patch={json.dumps(patch)}")

    assert "rollout resume" in await succeed(clusters, INSTALL)

    assert await list_relay_uids(clusters) == before


async def test_a_rollout_of_all_relays_fails_neither_open_nor_new_connections(clusters):
    source, before = clusters.planes["c1"], await list_relay_uids(clusters)
    await source.apply([build_service("a", ECHO_PORT), build_pod("a", build_server("a"))])
    await source.kubectl("wait", "pod/a", "--for=condition=Ready", "--timeout=3m")

    async with asyncio.TaskGroup() as tasks:
        load = tasks.create_task(keep_connecting(clusters))
        async with connect(clusters, 8) as connections:
            await change_relays(clusters, "rollout", "resume")
            await change_relays(clusters, "rollout", "status")
            await asyncio.sleep(RelaySettings(cluster="").drain_s + 15)

            assert [await echo(*each) for each in connections] == [True] * 8
        await wait_until_old_relays_are_gone(clusters)
        load.cancel()

    assert before.isdisjoint(await list_relay_uids(clusters))


async def test_a_killed_replica_resets_only_its_own_connections_and_none_hangs(clusters):
    target = clusters.planes["c2"]
    pod, _ = await target.api.items(RELAYS)
    container = pod["status"]["containerStatuses"][0]["containerID"].rpartition("/")[2]
    kill = [*target.machine.enter, "ctr", "-n", "k8s.io", "tasks", "kill", "-s", "SIGKILL"]
    # The first connections make the source's relays discover both replicas of the target.
    async with connect(clusters, 20), connect(clusters, 20) as connections:
        assert await (await asyncio.create_subprocess_exec(*kill, container)).wait() == 0

        survived = await asyncio.gather(*(echo(*each) for each in connections))

    assert set(survived) == {True, False}


async def test_uninstall_does_not_wait_for_the_grace_periods_of_relays_and_stand_ins(clusters):
    await succeed(clusters, "mcs uninstall kind-c1 kind-c2 --delete-pods")

    assert await list_relay_uids(clusters) == set()
