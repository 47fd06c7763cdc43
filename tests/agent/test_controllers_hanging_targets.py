"""A target fetches a pod's manifest, and keeps sending heartbeats, but creates no delegate."""

import asyncio

import pytest

from mcs.adapters.kubernetes.transport import REQUEST_TIMEOUT_S
from mcs.errors import Unreachable
from mcs.kubernetes.kinds import PODS, SECRETS
from mcs.kubernetes.pod_state import PodState, get_pod_state
from tests.support.local_wait_federation import Federation
from tests.support.members import KEYS


async def hang_requests(world, kind, verbs, duration_s=REQUEST_TIMEOUT_S):
    async def hang(request):
        if request.kind.plural == kind.plural and request.verb in verbs:
            await asyncio.sleep(duration_s)
            raise Unreachable("no response in time")

    await asyncio.sleep(5)
    world.target.before = hang


async def wait_until_pod_has_left(world):
    await world.wait_for(lambda pod: get_pod_state(pod, KEYS) is PodState.WAITING, 200)


async def test_a_pod_leaves_once_its_unanswered_create_request_has_expired():
    async with Federation().running() as world:
        await hang_requests(world, PODS, {"create"})
        await world.create("1")

        await wait_until_pod_has_left(world)


async def test_a_pod_leaves_if_the_copy_of_its_secret_hangs_without_an_error():
    async with Federation().running() as world:
        await hang_requests(world, SECRETS, {"create"}, duration_s=3600)
        await world.source.create(SECRETS, {"metadata": {"name": "s"}}, namespace="default")
        await world.create("1", volumes=[{"name": "s", "secret": {"secretName": "s"}}])

        await wait_until_pod_has_left(world)


async def test_pods_that_queue_behind_hanging_requests_are_withdrawn_too(monkeypatch):
    monkeypatch.setattr("mcs.agent.executor.executor.WORKERS", 1)
    async with Federation().running() as world:
        await hang_requests(world, PODS, {"create"})
        for name in "abcdef":
            await world.create("100m", metadata={"name": name})

        await asyncio.sleep(120)

        assert world.log().count("placement.withdrawn") == 6


async def test_a_target_that_creates_a_burst_of_pods_slowly_keeps_them(monkeypatch):
    async def delay(request):
        await asyncio.sleep(20 if request.kind is PODS and request.verb == "create" else 0)

    monkeypatch.setattr("mcs.agent.executor.executor.WORKERS", 1)
    async with Federation().running() as world:
        world.target.before = delay
        for name in "abcdefg":
            await world.create("100m", metadata={"name": name})

        await asyncio.sleep(130)

        assert "placement.withdrawn" not in world.log()


@pytest.mark.parametrize(
    ("verbs", "duration_s"), [({"create", "get"}, REQUEST_TIMEOUT_S), ({"create"}, 3600)]
)
async def test_a_pod_whose_delegate_may_exist_stays_and_names_a_command(verbs, duration_s):
    async with Federation().running() as world:
        await hang_requests(world, PODS, verbs, duration_s)
        await world.create("1")

        pod = await world.wait_for(lambda pod: "mcs release c1/default/a" in str(pod.status), 300)

        assert get_pod_state(pod, KEYS) is PodState.GATED
        assert world.log().count("pod.placed") == 1
