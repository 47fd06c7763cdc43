"""The agents hold a gang's delegates until all exist, and evict a gang that has started in part."""

import asyncio

import pytest

from mcs.errors import Busy, Forbidden, Unreachable
from mcs.events.decisions import Policy
from mcs.kubernetes.kinds import EVENTS, NAMESPACES, PODS
from tests.support import agent_federation
from tests.support.agent_federation import Federation
from tests.support.members import KEYS, USER_POD
from tools.polling import eventually

GANG = {KEYS.elect_annotation: "", KEYS.group_annotation: "train", KEYS.group_size_annotation: "3"}
OWNER = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "r", "uid": "r", "controller": True}


async def submit_gang(world):
    for name in ("a", "b", "last"):
        metadata = {"name": name, "annotations": GANG, "ownerReferences": [OWNER]}
        manifest = USER_POD | {"metadata": metadata}
        await world.source.create(PODS, manifest, namespace="default")


def count_running(cluster):
    return sum(pod["status"].get("phase") == "Running" for pod in cluster.objects(PODS))


def is_about_last_member(request):
    name = request.name or (request.body or {}).get("metadata", {}).get("name", "")
    return request.kind is PODS and request.verb == "create" and name.endswith("last")


@pytest.mark.parametrize("error", [Forbidden("exceeded quota", code=403), Busy("slow down")])
async def test_no_delegate_of_a_gang_is_scheduled_until_the_target_has_admitted_all(error):
    world, bindings, refusals = Federation(), [], []

    async def refuse_last_member(request):
        if request.subresource == "binding":
            bindings.append(request.name)
        elif is_about_last_member(request):
            # The delay gives kube-scheduler time to bind the other delegates.
            await asyncio.sleep(0.3)
            refusals.append(request)
            raise error

    world.target.before = refuse_last_member
    async with world.running():
        await submit_gang(world)
        await eventually(lambda: len(refusals) >= 2)
        assert bindings == []

        world.target.before = None

        await eventually(lambda: count_running(world.source) == 3)


async def test_a_new_agent_removes_the_gates_that_its_predecessor_has_left():
    world, attempted = Federation(), asyncio.Event()

    async def drop_patches(request):
        if request.verb == "patch" and request.kind is PODS and not request.subresource:
            attempted.set()
            raise Unreachable("connection reset")

    async with world.running():
        world.target.before = drop_patches
        await submit_gang(world)
        await eventually(attempted.is_set)
        await world.kill("c2")
        world.target.before = None
        world.start("c2")

        await eventually(lambda: count_running(world.source) == 3)


async def test_the_source_evicts_the_started_members_and_says_why(monkeypatch):
    monkeypatch.setattr(agent_federation, "BRISK", Policy(stuck_after_s=1, grow_within_s=1))
    monkeypatch.setattr("mcs.agent.feedback.gang_evictions.RETRY_S", 0.1)
    world = Federation()

    async def never_fit(pod, _namespace):
        selector = {"op": "add", "path": "/spec/nodeSelector", "value": {"rack": "none"}}
        return (selector,) if pod["metadata"]["name"].endswith("last") else ()

    async def deny_evictions(request):
        if request.subresource == "eviction":
            raise Busy("the budget is used up", code=429)

    async def switch(off_since):
        metadata = {"annotations": {KEYS.switched_off_annotation: off_since}}
        await world.source.patch(NAMESPACES, "kube-system", {"metadata": metadata})

    def shows(words):
        events = world.source.objects(EVENTS)
        pods = {each["involvedObject"]["name"] for each in events if words in each["message"]}
        return pods == {"a", "b"}

    world.target.mutators, world.source.before = [never_fit], deny_evictions
    async with world.running():
        await submit_gang(world)
        await eventually(lambda: shows("cannot be evicted yet (the budget is used up)"))
        assert shows("`kubectl -n default get pdb`")
        assert count_running(world.target) == 2

        await switch("now")
        world.source.before = None
        await asyncio.sleep(5)
        assert count_running(world.target) == 2
        await switch(None)

        await eventually(lambda: shows("evicted, because pod last of its gang cannot start"))
        await eventually(lambda: not world.target.objects(PODS))
        assert [pod["metadata"]["name"] for pod in world.source.objects(PODS)] == ["last"]


async def test_a_stuck_member_shows_the_state_of_its_group_in_an_event(monkeypatch):
    monkeypatch.setattr(agent_federation, "BRISK", Policy(restart_after_s=1))
    world = Federation()

    async def never_fit(pod, _namespace):
        selector = {"op": "add", "path": "/spec/nodeSelector", "value": {"rack": "none"}}
        return (selector,) if pod["metadata"]["name"].endswith("last") else ()

    def list_warned_pods():
        events = world.source.objects(EVENTS)
        return {e["involvedObject"]["name"] for e in events if e["reason"] == "GroupDegraded"}

    world.target.mutators = [never_fit]
    async with world.running():
        await submit_gang(world)

        await eventually(lambda: list_warned_pods() == {"last"})
        await eventually(lambda: "mcs why last -n default" in str(world.source.objects(EVENTS)))
