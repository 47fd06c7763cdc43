"""An agent writes to a waiting pod only if its user learns something, and at a limited rate."""

import asyncio

import pytest

from mcs.agent.feedback import deferrals, wait_messages
from mcs.agent.feedback.wait_messages import PER_SECOND, RESTART_S
from mcs.events.decisions import Excluded, Exclusion, Insufficient, PodDeferred
from mcs.events.forecasts import Forecast
from mcs.events.groups import GroupObstacle, GroupRecovery, GroupState
from mcs.kubernetes.kinds import EVENTS, NAMESPACES, PODS
from mcs.runtime.control.forecasts import send_forecasts
from tests.support.feedback_source import Proxied, Source
from tests.support.members import KEYS, USER_POD, settled

FEW, MANY, DELAY_S = 3, 23, 2.0
CPU, MEMORY = Insufficient(resource="cpu"), Insufficient(resource="memory")
STOPPED = Excluded(reason=Exclusion.AGENT_STOPPED)
CORDONED = Excluded(reason=Exclusion.CLUSTER_CORDONED)


@pytest.fixture(autouse=True)
def small_limits(monkeypatch):
    monkeypatch.setattr(wait_messages, "FEW_PODS", FEW)
    monkeypatch.setattr(deferrals, "BATCH_SIZE", FEW)


def defer(proxy, verdict, key="k", **others):
    fields = {"reasons": {"c2": verdict, **others}, "equivalence_class": key, **proxy.names}
    proxy.log.decide(PodDeferred(uid=proxy.uid, source="c1", **fields), source="c1")


async def create_waiting(source, count, **others):
    proxies = [await source.proxy(f"p{number}") for number in range(count)]
    for proxy in proxies:
        defer(proxy, CPU, **others)
    await settled()
    assert await count_showing(source, "cpu") == await count_events(source) == count
    source.writes.clear()
    return proxies


async def count_showing(source, text):
    pods = (await source.cluster.list(PODS)).items
    return sum(text in (each.message or "") for pod in pods for each in pod.status.conditions)


async def count_events(source):
    return len((await source.cluster.list(EVENTS)).items)


@pytest.mark.parametrize(
    ("verdict", "text", "events"),
    [
        (MEMORY, "memory", 1),
        (Insufficient(resource="cpu", reserved=True), "reserved", 1),
        (CORDONED, "cordoned", 2),
    ],
)
async def test_few_pods_show_a_change_at_once_with_an_event_only_for_a_new_cause(
    verdict, text, events
):
    async with Source().acting() as source:
        first, *_ = await create_waiting(source, FEW, c3=STOPPED)

        defer(first, verdict, c3=STOPPED)
        await settled()

        assert await count_showing(source, text) == FEW
        assert await count_events(source) == events * FEW


async def test_a_deferral_of_a_deleted_pod_applies_to_its_class_also_after_a_restart():
    async with Source().acting() as source:
        await create_waiting(source, 2)
        gone = Proxied(source, await source.pod("p0"))
        gone.uid = "deleted"
        defer(gone, MEMORY)
        await settled()
        assert await count_showing(source, "memory") == 2

    defer(gone, CORDONED)
    async with Source(source.log, source.cluster).acting():
        await settled()
        assert await count_showing(source, "cordoned") == 2


async def test_a_stopped_agent_is_shown_only_if_it_does_not_come_back():
    async with Source().acting() as source:
        (proxy,) = await create_waiting(source, 1)
        for verdict in STOPPED, CPU, STOPPED:
            defer(proxy, verdict)
            await asyncio.sleep(RESTART_S - 1)
        assert not source.writes

        await asyncio.sleep(2)

        assert await count_showing(source, "agent stopped") == 1


async def test_a_brief_change_causes_no_write_in_a_large_backlog():
    async with Source().acting() as source:
        first, *_ = await create_waiting(source, MANY)

        for verdict in (CORDONED, CPU) * 3:
            defer(first, verdict)
            await asyncio.sleep(DELAY_S * 0.7)

        assert not source.writes


async def test_reasons_that_keep_changing_do_not_postpone_the_write():
    async with Source().acting() as source:
        first, *_ = await create_waiting(source, MANY)

        for verdict in (CORDONED, MEMORY) * 5:
            defer(first, verdict)
            await asyncio.sleep(1)

        assert await count_showing(source, "cpu") == 0


@pytest.mark.parametrize("text", ["memory", "expected to start"])
async def test_lasting_changes_and_forecasts_are_written_at_the_limited_rate(text):
    async with Source().acting() as source:
        proxies = await create_waiting(source, MANY)

        if text == "memory":
            defer(proxies[0], MEMORY)
        else:
            forecasts = {each.uid: Forecast(likely_s=3000) for each in proxies}
            await send_forecasts(source.connection, "c1", forecasts)
        await asyncio.sleep(DELAY_S + 1.1)
        assert len(source.writes) == FEW + PER_SECOND

        await asyncio.sleep(MANY / PER_SECOND)
        assert len(source.writes) == await count_showing(source, text) == MANY


async def test_queued_writes_delay_no_binding_no_first_reason_and_no_other_namespace():
    async with Source().acting() as source:
        first, *_, last = await create_waiting(source, MANY)
        await source.cluster.create(NAMESPACES, {"metadata": {"name": "other"}})
        await source.opt_in("other")
        metadata = {"name": "a", "annotations": {KEYS.elect_annotation: ""}}
        manifest = USER_POD | {"metadata": metadata}
        other = Proxied(source, await source.cluster.create(PODS, manifest, namespace="other"))
        defer(first, MEMORY)
        await asyncio.sleep(DELAY_S + 0.1)

        defer(other, CORDONED, "other")
        last.place()
        last.observe()
        await asyncio.sleep(0.05)
        assert (await source.pod(last.names["name"])).spec.node_name == "mcs-c2"
        assert await count_showing(source, "cordoned") == 1

        defer(other, Insufficient(resource="gpu"), "other")
        await asyncio.sleep(DELAY_S + 3 / PER_SECOND)
        assert await count_showing(source, "gpu") == 1
        assert await count_showing(source, "cpu") > 0


async def test_a_restart_and_repeated_deferrals_rewrite_no_message_forecast_or_event():
    async with Source().acting() as source:
        (proxy,) = await create_waiting(source, 1)
        await send_forecasts(source.connection, "c1", {proxy.uid: Forecast(likely_s=3000)})
        await settled()

    async with Source(source.log, source.cluster).acting() as source:
        # After a compaction, the scheduler defers each waiting pod again.
        defer(proxy, CPU)
        await settled()
        await send_forecasts(source.connection, "c1", {proxy.uid: Forecast(likely_s=3200)})
        await settled()

        assert not source.writes
        assert await count_showing(source, "expected to start") == await count_events(source) == 1


async def test_other_controllers_are_notified_for_the_whole_class_without_the_delay():
    async with Source().acting() as source:
        proxies, notified = await create_waiting(source, MANY), []
        source.feedback.subscribe_to_deferrals(notified.append)

        defer(proxies[0], CORDONED)
        await asyncio.sleep(0.05)

        assert notified == [each.uid for each in proxies]
        view = source.feedback.build_view(await source.pod("p9"))
        assert view.deferred.reasons == {"c2": CORDONED}


async def test_a_blocked_group_shows_its_command_without_the_delay_of_a_large_backlog():
    obstacle = GroupObstacle.NOT_REPLACED
    recovery = GroupRecovery(state=GroupState.BLOCKED, target="c3", obstacle=obstacle)
    async with Source().acting() as source:
        first, *_ = await create_waiting(source, MANY)
        fields = {"reasons": {"c2": CPU}, "equivalence_class": "k", "recovery": recovery}

        first.log.decide(
            PodDeferred(uid=first.uid, source="c1", **first.names, **fields), source="c1"
        )
        await asyncio.sleep(DELAY_S / 2)

        assert await count_showing(source, "`kubectl mcs why p0 ") == 1
        assert FEW < await count_showing(source, "`kubectl ") < MANY
        assert await count_events(source) > MANY
