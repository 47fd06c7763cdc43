"""Extension points of the API server in memory; its behaviour is tested in ``tests/contracts``."""

import asyncio

import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.errors import Expired, Forbidden, NotFound, Unreachable
from mcs.kubernetes.kinds import LEASES, NAMESPACES, PODS
from mcs.testing.api_server.cluster import VERSION, MemoryCluster


class StillClock(SystemClock):
    def now(self):
        return 1_800_000_000.0


def cluster(name="c1", **options):
    return MemoryCluster(name, StillClock(), **options)


def pod(name="a", **metadata):
    spec = {"containers": [{"name": "main", "image": "i"}]}
    return {"metadata": {"name": name, **metadata}, "spec": spec}


async def create(target, manifest, kind=PODS):
    return await target.create(kind, manifest, namespace="default")


async def story(target):
    for _ in range(3):
        await create(target, {"metadata": {"generateName": "x-"}}, LEASES)
    await create(target, pod())
    return [await target.list(kind) for kind in (NAMESPACES, LEASES)]


async def test_the_in_memory_api_server_is_deterministic():
    assert await story(cluster()) == await story(cluster())
    assert await story(cluster()) != await story(cluster("c2"))  # uids differ between clusters


async def test_mutating_hooks_receive_the_pod_with_defaults_and_can_patch_it():
    target, seen = cluster(), []

    async def mutate(manifest, namespace):
        seen.append((manifest, namespace.metadata.name))
        return [
            {"op": "add", "path": "/metadata/labels", "value": {"hooked": "yes"}},
            {"op": "replace", "path": "/spec/schedulerName", "value": "mcs"},
            {"op": "remove", "path": "/spec/tolerations"},
        ]

    target.mutators.append(mutate)
    made = await create(target, {**pod(), "metadata": {"generateName": "a-"}})

    ((manifest, namespace),) = seen
    assert namespace == "default"
    assert manifest["spec"]["schedulerName"] == "default-scheduler"
    assert manifest["spec"]["tolerations"]
    assert manifest["metadata"] == {"generateName": "a-", "namespace": "default"}
    assert made.metadata.labels == {"hooked": "yes"}
    assert made.spec.scheduler_name == "mcs"
    # The DefaultTolerationSeconds plugin restored the tolerations.
    assert len(made.spec.tolerations) == 2
    await create(target, {"metadata": {"name": "l"}}, LEASES)
    assert len(seen) == 1


async def test_a_mutating_hook_can_reject_a_pod():
    target = cluster()

    async def refuse(manifest, namespace):
        raise Forbidden("admission webhook denied the request")

    target.mutators.append(refuse)
    with pytest.raises(Forbidden, match="denied"):
        await create(target, pod())
    with pytest.raises(NotFound):
        await target.get(PODS, "a", namespace="default")


async def test_validating_hooks_receive_every_write():
    target, seen = cluster(), []

    def judge(request):
        seen.append((request.verb, request.kind.plural, request.name, request.subresource))
        if request.subresource == "binding" and request.body["target"]["name"] == "virtual":
            raise Forbidden("policy")

    target.validators.append(judge)
    await create(target, pod())
    await target.patch(PODS, "a", {"status": {}}, namespace="default", subresource="status")
    binding = {"metadata": {"name": "a"}, "target": {"name": "virtual"}}
    with pytest.raises(Forbidden):
        await target.create(PODS, binding, namespace="default", name="a", subresource="binding")
    await target.delete(PODS, "a", namespace="default")

    assert seen == [
        ("create", "pods", "a", ""),
        ("patch", "pods", "a", "status"),
        ("create", "pods", "a", "binding"),
        ("delete", "pods", "a", ""),
    ]


async def test_a_request_takes_effect_even_if_its_response_is_lost():
    target = cluster()

    async def lose(request):
        raise Unreachable("connection reset")

    target.after = lose
    with pytest.raises(Unreachable):
        await create(target, pod())
    target.after = None

    assert (await target.get(PODS, "a", namespace="default")).metadata.uid


async def test_a_lost_request_has_no_effect():
    target = cluster()

    async def lose(request):
        raise Unreachable("connection refused")

    target.before = lose
    with pytest.raises(Unreachable):
        await create(target, pod())
    target.before = None

    with pytest.raises(NotFound):
        await target.get(PODS, "a", namespace="default")


async def test_stopping_the_server_during_a_request_fails_the_request():
    target = cluster()

    async def fall(request):
        target.stop()

    target.after = fall
    with pytest.raises(Unreachable):
        await create(target, pod())
    target.after = None
    target.start()

    assert await target.version() == VERSION
    assert (await target.get(PODS, "a", namespace="default")).metadata.uid


async def test_a_watch_can_resume_only_from_a_revision_in_the_retained_history():
    target = cluster(history=3)
    since = (await target.list(LEASES)).resource_version
    for number in range(3):
        await create(target, {"metadata": {"name": f"l{number}"}}, LEASES)
    async with target.watch(LEASES, since=since) as events:
        assert (await anext(events)).object.metadata.name == "l0"
    await create(target, {"metadata": {"name": "l3"}}, LEASES)
    with pytest.raises(Expired):
        async with target.watch(LEASES, since=since):
            pass


async def test_a_closed_watch_delivers_pending_events_but_a_broken_connection_loses_them():
    target = cluster()
    since = (await target.list(LEASES)).resource_version
    async with target.watch(LEASES, since=since) as ended:
        await create(target, {"metadata": {"name": "a"}}, LEASES)
        target.end_watches()
        assert [event.change async for event in ended] == ["ADDED"]
    async with target.watch(LEASES, since=since) as broken:
        target.break_watches()
        with pytest.raises(Unreachable):
            await anext(broken)
    assert target.watches == 0


async def test_every_request_yields_to_other_tasks():
    target, order = cluster(), []

    async def other():
        order.append("other")

    task = asyncio.create_task(other())
    await target.version()
    order.append("answered")
    await task

    assert order == ["other", "answered"]
