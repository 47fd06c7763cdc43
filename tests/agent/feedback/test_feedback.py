"""Tests for how feedback binds, updates and releases proxies with few writes."""

from mcs.agent.feedback import feedback
from mcs.errors import Unreachable
from mcs.events.decisions import (
    ClusterLost,
    ClusterRecovered,
    Insufficient,
    TerminationCause,
)
from mcs.events.forecasts import Forecast
from mcs.events.observations import (
    DelegateReported,
    End,
    KubernetesEvent,
    Phase,
)
from mcs.events.subjects import delegate_channel
from mcs.kubernetes.kinds import EVENTS, PODS
from mcs.names import format_virtual_node_name
from mcs.runtime.control.forecasts import send_forecasts
from tests.support.feedback_source import STARTED, Proxied, Source, condition
from tests.support.members import KEYS, settled
from tools.polling import eventually

NODE = format_virtual_node_name("c2")


async def test_a_proxy_that_runs_to_completion_takes_one_binding_and_two_status_writes():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        proxy.observe(Phase.PENDING, node="")
        proxy.observe(Phase.PENDING)
        proxy.observe(Phase.RUNNING)
        pod = await proxy.shows("Running")
        assert pod.spec.node_name == NODE
        assert pod.status.start_time == STARTED
        proxy.observe(Phase.SUCCEEDED)
        await proxy.shows("Succeeded")
        await settled()

        assert source.writes == [("create", "binding"), ("patch", "status"), ("patch", "status")]


async def test_debug_messages_name_the_proxy_that_was_bound_patched_and_deleted(caplog):
    caplog.set_level("DEBUG", "mcs")
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        proxy.observe(Phase.RUNNING)
        await proxy.shows("Running")
        proxy.evict()
        await eventually(lambda: "deleted proxy default/a" in caplog.messages)

    assert f"bound proxy default/a to node {NODE}" in caplog.messages
    assert "patched proxy default/a (ShowDelegateStatus): Running" in caplog.messages


async def test_a_proxy_stays_unbound_until_its_delegate_has_started():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        proxy.observe(Phase.PENDING)

        async def explained():
            return condition(await proxy.pod(), "PodScheduled")

        assert (await eventually(explained)).reason == "WaitingForDelegate"
        assert (await proxy.pod()).spec.node_name is None
        assert source.writes == [("patch", "status")]


async def test_the_status_of_a_pending_delegate_is_written_to_its_proxy_after_a_delay():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        proxy.observe(Phase.PENDING)

        async def starting():
            return (await proxy.pod()).status.start_time == STARTED

        await eventually(starting)


async def test_a_waiting_proxy_shows_why_it_waits_in_its_pod_scheduled_condition():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.defer(c2=Insufficient(resource="cpu"))

        async def explained():
            return condition(await proxy.pod(), "PodScheduled")

        shown = await eventually(explained)
        assert (shown.status, shown.reason) == ("False", "WaitingForCluster")
        assert "c2: not enough cpu" in shown.message
        events = await eventually(source.events)
        assert "c2: not enough cpu" in events["Deferred"]


async def test_a_waiting_proxy_shows_when_it_is_expected_to_start():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.defer(c2=Insufficient(resource="cpu"))
        made = {proxy.uid: Forecast(likely_s=3000, within_s=7200), "gone": Forecast(likely_s=1)}

        async def shown():
            await send_forecasts(source.connection, "c1", made)
            found = condition(await proxy.pod(), "PodScheduled")
            return found and "expected to start about 20" in found.message and found.message

        text = await eventually(shown)
        assert "Z in nine of ten cases; no cluster takes the pod: c2: not" in text


async def test_a_proxy_shows_the_api_server_error_that_rejected_its_delegate():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        proxy.reject("exceeded quota: small")

        async def explained():
            shown = condition(await proxy.pod(), "PodScheduled")
            return shown and "exceeded quota: small" in shown.message

        await eventually(explained)

        async def recorded_event():
            return (await source.events()).get("DelegateRejected")

        assert "exceeded quota: small" in await eventually(recorded_event)


async def test_kubernetes_events_of_a_delegate_are_recorded_on_its_proxy_with_the_target_name():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        await settled()
        failed = KubernetesEvent(
            reason="FailedMount", message="no x", warning=True, count=3, component="kubelet"
        )
        # c3 is not the target, so its report must be ignored.
        for cluster in "c3", "c2":
            told = DelegateReported(placement=proxy.id, events=(failed,))
            source.log.observe(cluster, delegate_channel("c1"), told)

        async def recorded():
            events = (await source.cluster.list(EVENTS)).items
            return [event for event in events if event.reason == "FailedMount"]

        (event,) = await eventually(recorded)
        assert (event.type, event.message, event.count) == ("Warning", "no x", 3)
        assert event.source.component == "kubelet in c2"
        assert event.involved_object.uid == proxy.uid


async def test_a_failure_to_write_a_kubernetes_event_does_not_delay_the_proxy_status():
    async def refuse(request):
        if request.kind is EVENTS:
            raise Unreachable("no events today")

    source = Source()
    source.cluster.before = refuse
    async with source.acting():
        proxy = await source.proxy()
        proxy.place()
        proxy.observe()

        await proxy.shows("Running")


async def test_a_proxy_shows_the_status_of_its_second_placement_in_another_cluster():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        proxy.withdraw(unstarted_only=True)
        proxy.gone(End.NEVER_CREATED)
        proxy.place("c3")
        proxy.observe(target="c3")

        await proxy.shows("Running")
        assert await proxy.is_bound() == format_virtual_node_name("c3")


async def test_a_deleted_proxy_stays_until_its_delegate_has_ended():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        proxy.observe()
        await proxy.shows("Running")
        await source.cluster.delete(PODS, "a", namespace="default", grace_s=7)
        proxy.withdraw(grace_s=7)
        await settled()
        pod = await proxy.pod()
        assert pod.metadata.deletion_grace_period_seconds == 7
        assert KEYS.proxy_finalizer in pod.metadata.finalizers

        proxy.gone(End.DELETED)
        proxy.release()
        await proxy.is_gone()


async def test_releasing_a_waiting_proxy_takes_one_api_request():
    async with Source().acting() as source:
        proxy = await source.proxy()
        await source.cluster.delete(PODS, "a", namespace="default")
        source.writes.clear()
        proxy.release()
        await proxy.is_gone()

        assert source.writes == [("patch", "status")]


async def test_releasing_a_running_proxy_takes_two_api_requests_and_records_no_event():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        proxy.observe()
        await proxy.shows("Running")
        await source.cluster.delete(PODS, "a", namespace="default")
        source.writes.clear()
        proxy.withdraw(reason=TerminationCause.PROXY_DELETED)
        proxy.observe(Phase.FAILED)
        proxy.gone(End.FAILED)
        proxy.release()
        await proxy.is_gone()
        await settled()

        assert source.writes == [("patch", "status"), ("delete", "")]
        assert "Withdrawn" not in await source.events()


async def test_a_proxy_that_is_released_while_its_agent_is_down_is_deleted_after_the_restart():
    source = Source()
    async with source.acting():
        proxy = await source.proxy()
        proxy.place()
        await source.cluster.delete(PODS, "a", namespace="default")
    proxy.release()

    again = Source(source.log, source.cluster)
    async with again.acting():
        await Proxied.is_gone(proxy)


async def test_an_evicted_proxy_is_deleted_but_keeps_its_finalizer_until_released():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        proxy.observe()
        await proxy.shows("Running")
        proxy.evict()

        async def going():
            return (await proxy.pod()).metadata.deletion_timestamp

        await eventually(going)
        await settled()
        assert source.writes.count(("delete", "")) == 1
        proxy.gone(End.DELETED)
        proxy.release()
        await proxy.is_gone()


async def test_a_running_proxy_that_is_released_is_marked_failed_and_deleted():
    seen = []
    async with Source().acting() as source:
        source.pods.add_event_handler(lambda event: seen.append(event.after))
        proxy = await source.proxy()
        proxy.place()
        proxy.observe()
        await proxy.shows("Running")
        proxy.release()
        await proxy.is_gone()

    phases = [pod.status.phase for pod in seen if pod is not None]
    assert phases[-1] == "Failed"


async def test_a_proxy_is_marked_failed_and_gets_an_event_if_its_delegate_disappears():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        proxy.observe()
        proxy.gone(End.UNKNOWN)

        pod = await proxy.shows("Failed")
        assert pod.status.reason == "DelegateVanished"

        async def recorded_event():
            return (await source.events()).get("DelegateVanished")

        await eventually(recorded_event)


async def test_a_remote_proxy_is_bound_to_the_virtual_node_when_its_target_is_lost():
    async with Source().acting() as source:
        proxy, own = await source.proxy(), await source.proxy("b")
        proxy.place()
        own.place("c1")
        source.log.decide(ClusterLost(cluster="c2"), ClusterLost(cluster="c1"))

        assert await proxy.is_bound() == NODE
        await settled()
        assert (await own.pod()).spec.node_name is None


async def test_a_proxys_overwritten_ready_condition_is_restored_unless_its_target_is_lost():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        proxy.observe()
        await proxy.shows("Running")

        async def ready():
            return condition(await proxy.pod(), "Ready").status == "True"

        await eventually(ready)
        await source.set_status("a", conditions=[{"type": "Ready", "status": "False"}])
        await eventually(ready)

        source.log.decide(ClusterLost(cluster="c2"))

        async def unready():
            return not await ready()

        await eventually(unready)
        await settled()
        shown = condition(await proxy.pod(), "Ready")
        assert (shown.status, shown.reason) == ("False", "ClusterLost")

        async def told():
            return (await source.events()).get("ClusterLost")

        assert await eventually(told) == shown.message

        source.log.decide(ClusterRecovered(cluster="c2"))
        await eventually(ready)


async def test_a_new_proxy_is_not_affected_by_decisions_about_an_earlier_proxy_with_the_same_name():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        proxy.observe()
        await proxy.shows("Running")
        await source.cluster.delete(PODS, "a", namespace="default", grace_s=0)
        proxy.release()
        await proxy.is_gone()
        await source.proxy()
        proxy.observe(Phase.FAILED)
        await settled()

        assert (await source.pod("a")).status.phase == "Pending"
        assert source.writes == []


async def test_proxy_statuses_are_updated_after_an_outage_of_the_api_server():
    async with Source().acting() as source:
        proxy = await source.proxy()
        source.cluster.stop()
        proxy.place()
        proxy.observe()
        await settled()
        source.cluster.start()

        await proxy.shows("Running")


async def test_the_feedback_controller_keeps_no_state_for_a_deleted_proxy():
    async with Source().acting() as source:
        proxy = await source.proxy()
        proxy.place()
        await source.cluster.delete(PODS, "a", namespace="default")
        proxy.release()
        await proxy.is_gone()

        await eventually(lambda: not source.feedback._placements.ledger.placements)


async def test_each_proxy_needs_only_two_status_writes_even_if_many_proxies_start_at_once():
    async with Source().acting() as source:
        proxies = [await source.proxy(f"p{number}") for number in range(30)]
        for proxy in proxies:
            proxy.place()
            proxy.observe()
        for proxy in proxies:
            await proxy.shows("Running")
        await settled()

        assert len(source.writes) == 2 * len(proxies)


async def test_no_placement_event_is_recorded_for_a_deleted_pod(monkeypatch):
    monkeypatch.setattr("mcs.runtime.event_recorder.DELAY_S", 0.3)
    source = Source()
    async with source.acting():
        gone, stays = await source.proxy("gone"), await source.proxy("stays")
        gone.place()
        stays.place()
        await source.cluster.delete(PODS, "gone", namespace="default")

        async def recorded():
            return [each.metadata.name for each in (await source.cluster.list(EVENTS)).items]

        assert [name.partition(".")[0] for name in await eventually(recorded)] == ["stays"]


async def test_the_pending_status_of_a_proxy_is_skipped_while_many_status_updates_are_queued():
    async with Source().acting() as source:
        proxies = [await source.proxy(f"p{number}") for number in range(30)]
        for proxy in proxies:
            proxy.place()
            proxy.observe(Phase.PENDING)
        await source.clock.sleep(4 * feedback.STATUS_DELAY_S)
        for proxy in proxies:
            proxy.observe()
        for proxy in proxies:
            await proxy.shows("Running")

        assert len(source.writes) == 2 * len(proxies)
