"""A former proxy is never adopted, because its placement IDs would be used again."""

import asyncio

import pytest

from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.pod_state import PodState, get_pod_state
from mcs.testing.webhook import build_proxy_mutator
from tests.support.local_wait_federation import Federation
from tests.support.members import KEYS


@pytest.mark.parametrize("agent_sees_it", [True, False])
async def test_a_pod_that_was_forced_to_stay_is_not_placed_again(agent_sees_it):
    async with Federation().running() as world:
        world.source.mutators = [build_proxy_mutator(KEYS, home="c1", user="ann")]
        await world.kill("kube-scheduler")
        await world.create(cpu="1")
        await asyncio.sleep(10)
        assert world.log().count("pod.placed") == 1
        if not agent_sees_it:
            await world.kill("c1")

        for value in ("true", None):
            metadata = {"annotations": {KEYS.force_local_annotation: value}, "finalizers": None}
            patch = {"metadata": metadata, "spec": {"schedulingGates": None}}
            await world.source.patch(PODS, "a", patch, namespace="default")
            await asyncio.sleep(5)
        if agent_sees_it:
            await world.kill("c1")
        world.start("c1")
        await asyncio.sleep(30)

        assert world.log().count("pod.placed") == 1
        assert get_pod_state(await world.proxy(), KEYS) is PodState.ORDINARY
