"""Hold lists keep Bindings cheap, and never let the API server bind a pod that has a delegate."""

import asyncio
from random import Random

import pytest

from mcs.agent.holds import hold_lists
from mcs.errors import Conflict, Forbidden, Unreachable
from mcs.kubernetes.hold_list import HoldList, parse_hold_list
from mcs.kubernetes.kinds import NAMESPACES, PODS
from mcs.kubernetes.nodes.virtual_nodes import build_binding
from tests.support.local_wait_federation import Federation
from tests.support.members import KEYS
from tools.polling import eventually

MANY = hold_lists.FEW_PODS + 1


class ListingFederation(Federation):
    """A federation that records the stage of each list that is stored on the Namespace."""

    def __init__(self):
        super().__init__()
        self.stages = []
        self.source.observers.append(self._record_stage)

    def _record_stage(self, _change, resource, new, old):
        if resource == NAMESPACES.path() and old:
            self.stages.append(new["metadata"].get("labels", {}).get(KEYS.hold_list, ""))

    async def add_pod(self, name):
        spec = {"containers": [{"name": "main", "image": "busybox"}]}
        manifest = {"metadata": {"name": name}, "spec": spec}
        return await self.source.create(PODS, manifest, namespace="default")

    async def label(self, pod, hold):
        patch = {"metadata": {"labels": {KEYS.hold_label: hold}}}
        await self.source.patch(PODS, pod.metadata.name, patch, namespace="default")

    async def hold(self, count, prefix="held", value=None):
        self.stages.clear()
        pods = [await self.add_pod(f"{prefix}-{number}") for number in range(count)]
        for pod in pods:
            await self.label(pod, value or f"{pod.metadata.uid}.0")
        await asyncio.sleep(5)
        return pods

    async def read_list(self):
        return parse_hold_list((await self.source.get(NAMESPACES, "default")).metadata, KEYS)

    async def can_bind(self, pod):
        address = {"namespace": "default", "name": pod.metadata.name, "subresource": "binding"}
        try:
            await self.source.create(PODS, build_binding(pod, "local"), dry_run=True, **address)
        except Forbidden:
            return False
        return True


async def test_a_namespace_with_few_held_pods_is_not_written():
    async with ListingFederation().running() as world:
        pods = await world.hold(MANY - 1)

        assert world.stages == []
        assert not await world.can_bind(pods[0])


async def test_many_holds_share_two_writes_and_their_list_is_removed_after_them(monkeypatch):
    monkeypatch.setattr(hold_lists, "KEEP_EMPTY_S", 20)
    async with ListingFederation().running() as world:
        pods = await world.hold(50)
        assert world.stages == ["partial", "complete"]
        assert not any([await world.can_bind(pod) for pod in pods])

        for pod in pods:
            await world.label(pod, None)
        await asyncio.sleep(2)
        assert all([await world.can_bind(pod) for pod in pods])

        await asyncio.sleep(45)
        assert world.stages[-3:] == ["complete", "partial", ""]


async def test_pods_with_a_copied_label_cause_an_empty_list():
    async with ListingFederation().running() as world:
        await world.hold(MANY, value="another-uid.1")

        assert await world.read_list() == HoldList("complete")


async def test_without_an_agent_holds_last_and_a_new_pod_with_a_listed_name_is_bound():
    async with ListingFederation().running() as world:
        pods = await world.hold(MANY)
        await world.kill("c1")
        await world.source.delete(PODS, "held-0", namespace="default")

        assert await world.can_bind(await world.add_pod("held-0"))
        assert not await world.can_bind(pods[1])


async def test_the_next_agent_drops_the_holds_that_have_ended_and_keeps_the_others():
    async with ListingFederation().running() as world:
        kept, *ended = await world.hold(MANY)
        await world.kill("c1")
        for pod in ended:
            await world.label(pod, None)

        world.start("c1")

        await eventually(lambda: world.can_bind(ended[0]), timeout_s=60)
        assert not await world.can_bind(kept)
        assert world.stages == ["partial", "complete", "complete"]


async def test_the_labels_apply_again_if_the_list_becomes_too_long(monkeypatch, caplog):
    monkeypatch.setattr(hold_lists, "MAX_ANNOTATION_BYTES", 400)
    async with ListingFederation().running() as world:
        pods = await world.hold(MANY) + await world.hold(20, "more")

        assert world.stages[-2:] == ["partial", ""]
        assert not any([await world.can_bind(pod) for pod in pods])
        assert caplog.text.count("too many held pods") == 1


async def test_a_pod_still_moves_if_the_agent_may_not_write_namespaces(caplog):
    def refuse(request):
        if request.kind.plural == NAMESPACES.plural:
            raise Forbidden("no", code=403)

    async with ListingFederation().running() as world:
        await world.create()
        await world.wait_until_ungated()
        world.source.validators.append(refuse)
        await world.hold(MANY)
        await world.grow_target()

        await eventually(world.delegate, timeout_s=10)
        assert caplog.text.count("cannot update the list") == 1


async def test_no_delegate_is_created_while_a_late_write_could_omit_its_hold():
    world = ListingFederation()
    send_patch, late, is_slow = world.source.patch, [], True

    async def delay_completion(kind, name, patch, **options):
        if kind is NAMESPACES and "partial" in world.stages and is_slow:
            late.append(patch)
            raise Conflict("the request is still on its way", code=409)
        return await send_patch(kind, name, patch, **options)

    world.source.patch = delay_completion
    async with world.running():
        await world.create()
        await world.wait_until_ungated()
        await world.hold(MANY)
        await world.grow_target()
        await asyncio.sleep(7)
        assert not await world.can_bind(await world.proxy())
        assert await world.delegate() is None

        is_slow = False
        await eventually(world.delegate, timeout_s=6)

        with pytest.raises(Conflict):
            await send_patch(NAMESPACES, "default", late[0])


async def test_a_disabled_namespace_loses_its_list_and_keeps_its_holds():
    async with ListingFederation().running() as world:
        pods = await world.hold(MANY)
        disabled = {"metadata": {"labels": {"multicluster-scheduler": None}}}
        await world.source.patch(NAMESPACES, "default", disabled)
        await asyncio.sleep(3)

        assert await world.read_list() == HoldList()
        assert not await world.can_bind(pods[0])


@pytest.mark.parametrize("error", [Unreachable("timed out"), Forbidden("not ready", code=403)])
async def test_a_list_catches_up_after_slow_and_failed_requests_and_expired_watches(error):
    chance = Random(1)

    async def disturb(request):
        if request.kind.plural == NAMESPACES.plural:
            await asyncio.sleep(chance.uniform(0, 2))
            if request.verb == "patch" and chance.random() < 0.5:
                raise error

    async with ListingFederation().running() as world:
        await world.hold(MANY)
        world.source.before = disturb
        for batch in range(6):
            world.source.compact()
            world.source.end_watches()
            await world.hold(100, f"batch-{batch}")
        world.source.before = None
        await asyncio.sleep(12)

        assert len((await world.read_list()).entries) == MANY + 600
