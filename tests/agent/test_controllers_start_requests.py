"""The source's agent repeats no request as a pod starts, even if its pod watch is slow."""

import asyncio
import contextlib

import pytest

from mcs.kubernetes.kinds import PODS
from mcs.ports import Patch
from tests.support.agent_federation import DELEGATE
from tests.support.local_wait_federation import Federation


def slow_down_pod_watches(cluster, pause_s):
    open_watch = cluster.watch

    async def delay(events):
        async for event in events:
            await asyncio.sleep(pause_s)
            yield event

    @contextlib.asynccontextmanager
    async def watch(kind, *arguments, **options):
        async with open_watch(kind, *arguments, **options) as events:
            yield delay(events) if kind.plural == PODS.plural else events

    cluster.watch = watch


def record_pod_writes(cluster, duration_s):
    writes = []

    async def record(request):
        if request.kind is PODS and request.verb in {"create", "patch"}:
            writes.append(request.subresource or "pod")
            await asyncio.sleep(duration_s)

    cluster.before = record
    return writes


@pytest.mark.parametrize("pause_s", [0.01, 0.3])
@pytest.mark.parametrize("phase", ["Running", "Pending"])
@pytest.mark.parametrize("is_held", [False, True])
async def test_a_remote_pod_is_prepared_bound_and_loses_its_hold_once(is_held, phase, pause_s):
    world = Federation()
    slow_down_pod_watches(world.source, pause_s)
    async with world.running():
        await world.kill("kubelet")
        # The agent holds a pod that is older than its own list of pods.
        if not is_held:
            await asyncio.sleep(5)
        await world.create("1")
        await asyncio.sleep(15)
        writes = record_pod_writes(world.source, duration_s=0.05)

        started = [{"name": "main", "state": {"running": {}}}]
        patch = {"status": {"phase": phase, "containerStatuses": started}}
        await world.target.patch(
            PODS, DELEGATE, patch, namespace="default", subresource="status", type=Patch.STRATEGIC
        )
        await asyncio.sleep(10)

        assert sorted(writes) == ["binding", *["pod"] * (1 + is_held), "status"]
