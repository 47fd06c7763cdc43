"""Stand-ins start even if the source has no room or no quota for their requests."""

import asyncio

import pytest

from mcs.agent.stand_ins.controller import CREATE_INTERVAL_S, RESIZE_RETRY_S, START_TIMEOUT_S
from mcs.errors import Forbidden
from mcs.kubernetes.kinds import PODS
from mcs.ports import Patch
from tests.support.stand_in_source import NAMESPACE, run_source, show


def record_stand_ins(source, refuses=lambda _cpu, _priority: False):
    """Return the list that collects the CPU request and the PriorityClass of each new stand-in."""
    created, create = [], source.cluster.create

    async def admit(kind, body, **options):
        if options == {"namespace": NAMESPACE}:
            cpu = body["spec"]["containers"][0]["resources"]["requests"]["cpu"]
            if refuses(cpu, priority := body["spec"].get("priorityClassName")):
                raise Forbidden("refused by a policy")
            created.append((cpu, priority))
        return await create(kind, body, **options)

    source.cluster.create = admit
    return created


async def fail_scheduling(source, cause="Insufficient cpu"):
    [stand_in] = await source.list_stand_ins()
    failed = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}
    status = {"conditions": [failed | {"message": f"0/1 nodes are available: 1 {cause}."}]}
    where = {"namespace": NAMESPACE, "subresource": "status", "type": Patch.STRATEGIC}
    await source.cluster.patch(PODS, stand_in.name, {"status": status}, **where)
    await asyncio.sleep(1)


@pytest.mark.parametrize("cause", ["Insufficient cpu", "Insufficient memory"])
async def test_a_stand_in_without_room_is_replaced_by_one_without_requests(cause):
    async with run_source() as source:
        created, proxy = record_stand_ins(source), await source.add_pod()

        await fail_scheduling(source, cause)

        assert created == [("50m", "mcs-stand-in"), ("0", "mcs-stand-in")]
        assert len(await source.list_stand_ins()) == 1
        await source.start_stand_in()
        assert await show(proxy) == ("Running", "10.1.0.1", None)


@pytest.mark.parametrize(("cause", "count"), [("Insufficient cpu", 2), ("Too many pods", 1)])
async def test_a_stand_in_is_not_replaced_if_that_cannot_help(cause, count):
    async with run_source() as source:
        created = record_stand_ins(source)
        await source.add_pod()

        for _ in range(3):
            await fail_scheduling(source, cause)
            await asyncio.sleep(START_TIMEOUT_S)

        assert len(created) == count


async def test_a_stand_in_keeps_waiting_for_a_node_if_requests_are_mandatory():
    async with run_source() as source:
        created = record_stand_ins(source, lambda cpu, _: cpu == "0")
        proxy = await source.add_pod()

        await fail_scheduling(source)
        await asyncio.sleep(3 * CREATE_INTERVAL_S)
        await source.start_stand_in()

        assert len(created) == 1
        assert await show(proxy) == ("Running", "10.1.0.1", None)


@pytest.mark.parametrize(
    ("refuses", "expected"),
    [
        (lambda _, priority: priority, ("50m", None)),
        (lambda cpu, _: cpu != "0", ("0", "mcs-stand-in")),
    ],
)
async def test_a_stand_in_drops_only_the_field_that_a_policy_refuses(caplog, refuses, expected):
    async with run_source() as source:
        created = record_stand_ins(source, refuses)

        await source.add_pod()

        assert created == [expected]
        assert "refused by a policy" in caplog.text


@pytest.mark.parametrize("refusals", [0, 2])
async def test_a_stand_in_without_requests_is_resized_once_it_runs(refusals):
    async with run_source() as source:
        resizes, patch = [], source.cluster.patch

        async def admit(*arguments, **options):
            if options.get("subresource") == "resize":
                resizes.append(arguments)
                if len(resizes) <= refusals:
                    raise Forbidden("exceeded quota")
            return await patch(*arguments, **options)

        source.cluster.patch = admit
        proxy = await source.add_pod()
        await fail_scheduling(source)
        assert resizes == []

        name = await source.start_stand_in()
        assert await show(proxy) == ("Running", "10.1.0.1", None)
        for ready in "False", "True":
            await source.start_stand_in(ready=ready)
        assert len(resizes) == 1
        await asyncio.sleep(4 * RESIZE_RETRY_S)

        [container] = (await source.pod(name, NAMESPACE)).spec.containers
        assert container.resources.requests == {"cpu": "50m", "memory": "0"}
        assert len(resizes) == refusals + 1
