"""Tests for propagating changes between a running proxy and its delegate."""

from tests.agent.changing_federation import Changing
from tests.support.members import settled
from tools.polling import eventually

GATE = "example.com/ready"


async def test_changes_to_a_running_proxy_reach_its_delegate():
    async with Changing().running() as world:
        await world.runs()
        await world.annotate(world.source, note="1", ready="yes")
        await world.edit(
            world.source, {"spec": {"containers": [{"name": "main", "image": "busybox:2"}]}}
        )
        await world.both_show(note="1", ready="yes")

        async def replaced():
            return (await world.delegate()).spec.containers[0].image == "busybox:2"

        await eventually(replaced)


async def test_delegate_annotations_are_copied_to_the_proxy_without_an_update_loop():
    async with Changing().running() as world:
        await world.runs()
        await world.annotate(world.target, address="10.0.0.7", note="the target's")
        await world.both_show(address="10.0.0.7", note="the target's")
        await settled()
        before = len(world.updates())
        await world.annotate(world.target, address="10.0.0.8")
        await world.both_show(address="10.0.0.8")
        await settled()

        assert len(world.updates()) == before


async def test_a_change_to_a_proxy_reaches_its_delegate_despite_restarts_of_both_agents():
    async with Changing().running() as world:
        await world.runs()
        await world.kill("c2")
        await world.annotate(world.source, note="1")
        await settled()
        await world.kill("c1")
        await world.annotate(world.source, note="2")
        world.start("c1")
        world.start("c2")

        await world.both_show(note="2")
