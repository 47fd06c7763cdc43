"""A pod runs remotely although a policy of its source refuses the toleration of virtual nodes."""

import asyncio

import pytest

from mcs.errors import Forbidden, Invalid
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.pod_state import PodState, get_pod_state
from mcs.kubernetes.pods.proxy import omit_merged_tolerations
from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS
from tests.support.local_wait_federation import Federation
from tests.support.members import KEYS
from tools.polling import eventually

LIMITED = {**PROXY_TOLERATIONS[1], "tolerationSeconds": 60}


@pytest.mark.parametrize("error", [Forbidden, Invalid])
@pytest.mark.parametrize("waits_locally", [False, True])
@pytest.mark.parametrize("tolerations", [[], [LIMITED]])
async def test_a_proxy_is_bound_without_the_refused_toleration(error, waits_locally, tolerations):
    def refuse_toleration(request):
        if PROXY_TOLERATIONS[0] in (request.body or {}).get("spec", {}).get("tolerations", ()):
            raise error("the toleration is not allowed")

    async with Federation().running() as world:
        world.source.validators.append(refuse_toleration)
        await world.create(cpu="6" if waits_locally else "1", tolerations=tolerations)
        if waits_locally:
            await world.wait_until_ungated()
            await world.grow_target()

        await world.wait_for(lambda pod: pod.status.phase == "Running")
        await asyncio.sleep(30)

        proxy = await world.proxy()
        assert proxy.spec.node_name == "mcs-c2"
        assert get_pod_state(proxy, KEYS) is PodState.REMOTE
        # The proxy tolerates an unreachable node forever, but its delegate must not.
        (stored,), (delegate,) = world.source.objects(PODS), world.target.objects(PODS)
        assert PROXY_TOLERATIONS[1] in stored["spec"]["tolerations"]
        assert PROXY_TOLERATIONS[1] not in delegate["spec"]["tolerations"]

        await world.source.delete(PODS, "a", namespace="default")
        await eventually(lambda: not (world.source.objects(PODS) or world.target.objects(PODS)))


def test_the_webhook_does_not_add_the_refused_toleration_to_a_later_update():
    stored = {"nodeName": "mcs-c2", "tolerations": [PROXY_TOLERATIONS[1]]}

    assert omit_merged_tolerations({**stored, "tolerations": PROXY_TOLERATIONS}, stored) == stored
