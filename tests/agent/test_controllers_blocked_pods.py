"""Whatever keeps mcs from changing or deleting a pod is visible on that pod.

The tests use an in-memory scheduler, the source c1 and the target c2.
"""

import asyncio

import pytest

from mcs.errors import Forbidden, Unreachable
from mcs.kubernetes.kinds import EVENTS, PODS
from tests.support.agent_federation import DELEGATE, Federation
from tests.support.members import KEYS
from tools.polling import eventually

WEBHOOK_DOWN = Unreachable('failed calling webhook "guard.example.com"', code=500)
POLICY = Forbidden("denied by the policy no-changes", code=403)
IN_TARGET = f"its delegate default/{DELEGATE} in cluster c2"


def fail_requests(cluster, error, verb, subresource=""):
    async def fail(request):
        if (request.kind, request.verb, request.subresource) == (PODS, verb, subresource):
            raise error

    cluster.before = fail


def repair(cluster):
    fail_requests(cluster, None, "no request has this verb")


async def get_blocker(world):
    conditions = (await world.proxy()).status.conditions or ()
    return next((c.message for c in conditions if c.type == f"{KEYS.domain}/Blocked"), "")


async def list_warnings(world):
    events = (await world.source.list(EVENTS)).items
    return [event.message for event in events if event.reason == "Blocked"]


async def wait_for_blocker(world):
    """Return the message of the proxy's condition, after checking that an Event has it too."""
    message = await eventually(lambda: get_blocker(world), timeout_s=120)
    assert await eventually(lambda: list_warnings(world)) == [message]
    return message


async def wait_until_unblocked(world):
    async def is_unblocked():
        return not await get_blocker(world)

    await eventually(is_unblocked)


@pytest.mark.parametrize("error", [WEBHOOK_DOWN, POLICY])
async def test_a_deletion_that_keeps_failing_in_the_target_is_shown_on_the_proxy(error):
    async with Federation().running() as world:
        await world.submit()
        await world.shows("Running")
        fail_requests(world.target, error, "delete")

        await world.source.delete(PODS, "a", namespace="default")

        assert await wait_for_blocker(world) == f"{IN_TARGET} cannot be deleted: {error.message}"
        repair(world.target)
        await world.both_gone()


async def test_a_short_failure_is_not_shown():
    async with Federation().running() as world:
        await world.submit()
        await world.shows("Running")
        fail_requests(world.target, WEBHOOK_DOWN, "delete")

        await world.source.delete(PODS, "a", namespace="default")
        await asyncio.sleep(5)
        repair(world.target)

        await world.both_gone()
        assert await list_warnings(world) == []


async def test_a_finalizer_that_holds_the_delegate_is_named_on_the_proxy():
    async with Federation().running() as world:
        await world.submit()
        await world.shows("Running")
        held = {"metadata": {"finalizers": ["example.com/backup"]}}
        await world.target.patch(PODS, DELEGATE, held, namespace="default")

        await world.source.delete(PODS, "a", namespace="default")

        assert (await wait_for_blocker(world)).endswith("are removed: example.com/backup")


async def test_a_kubelet_that_does_not_stop_the_delegate_is_named_after_the_grace_period():
    async with Federation().running() as world:
        await world.submit()
        await world.shows("Running")
        await world.kill("kubelet")

        await world.source.delete(PODS, "a", namespace="default", grace_s=40)
        await asyncio.sleep(45)

        assert await get_blocker(world) == ""
        assert "the kubelet of node n1" in await wait_for_blocker(world)


async def test_an_update_that_keeps_failing_in_the_target_is_shown_until_it_succeeds():
    async with Federation().running() as world:
        await world.submit()
        await world.shows("Running")
        fail_requests(world.target, WEBHOOK_DOWN, "patch")

        labels = {"metadata": {"labels": {"track": "stable"}}}
        await world.source.patch(PODS, "a", labels, namespace="default")

        assert (await wait_for_blocker(world)).startswith(f"{IN_TARGET} cannot be updated: failed")
        repair(world.target)
        await wait_until_unblocked(world)
        assert (await world.delegate()).metadata.labels["track"] == "stable"


async def test_a_binding_that_the_source_keeps_refusing_is_shown_until_it_succeeds():
    async with Federation().running() as world:
        fail_requests(world.source, POLICY, "create", "binding")

        await world.submit()

        assert (await wait_for_blocker(world)).endswith(f"update this pod: {POLICY.message}")
        repair(world.source)
        await world.shows("Running")
        await wait_until_unblocked(world)


async def test_a_status_update_that_the_source_keeps_refusing_is_shown_in_an_event():
    async with Federation().running() as world:
        fail_requests(world.source, POLICY, "patch", "status")

        await world.submit()

        (warning,) = await eventually(lambda: list_warnings(world))
        assert warning.endswith(POLICY.message)
