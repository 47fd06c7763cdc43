"""Tests for how the executor creates and deletes delegates and reports failures."""

import asyncio

import msgspec
import pytest

from mcs.agent.executor import creations
from mcs.agent.executor.executor import WAITING_FOR_API_SERVER
from mcs.agent.peers.manifests import MANIFESTS_TOPIC
from mcs.errors import Busy, ClusterError, Forbidden, NoAnswer, Unreachable
from mcs.events.decisions import ClusterRemoved
from mcs.events.observations import (
    DelegateDelayed,
    DelegateGone,
    DelegateRejected,
    End,
    Phase,
)
from mcs.kubernetes.kinds import NAMESPACES, PODS
from mcs.names import OPEN_NAMESPACE
from mcs.ports import Stream
from mcs.testing.event_log import AppendOutcome
from tests.decisions.placements import DELEGATE, ID, UID, observed, released, withdrawn
from tests.support.executor_target import TO_C1, Target, placed
from tests.support.members import KEYS, Home, Log, SlowLog, manifest, settled
from tools.polling import eventually


async def test_the_executor_creates_a_delegate_for_a_placement():
    async with Target().acting() as target:
        target.decide(placed())

        pod = await eventually(lambda: target.pod(DELEGATE))

        assert pod.metadata.labels[KEYS.proxy_uid_label] == UID
        assert pod.metadata.labels[KEYS.attempt_label] == "1"


async def test_log_lines_name_the_delegate_that_was_created_and_deleted(caplog):
    caplog.set_level("INFO", "mcs")
    async with Target().acting() as target:
        target.decide(placed())
        await eventually(lambda: target.pod(DELEGATE))
        target.decide(withdrawn())
        await eventually(lambda: target.deletes)
        await settled()

    messages = [message.partition(": ")[0] for message in caplog.messages]
    assert f"created delegate default/{DELEGATE} of c1" in messages
    assert f"deleted delegate default/{DELEGATE} of c1" in messages


async def test_a_restarted_executor_does_not_recreate_a_deleted_delegate():
    target = Target()
    target.decide(placed())
    async with target.acting():
        await eventually(lambda: target.pod(DELEGATE))
        target.log.observe("c2", TO_C1, observed(node="n1"))
    await target.cluster.delete(PODS, DELEGATE, namespace="default", grace_s=0)

    again = Target(target.log, target.cluster)
    async with again.acting():
        await eventually(again.executor.ready.is_set)
        await settled()

        assert await again.pod(DELEGATE) is None
        assert again.creates == 0


@pytest.mark.parametrize(
    ("stream", "subject"),
    [
        (Stream.OBSERVATIONS, "delegate"),
        (Stream.DECISIONS, "mcs.dec.c2"),
        (Stream.DECISIONS, "mcs.dec._._"),
    ],
)
async def test_the_executor_creates_no_delegate_until_it_has_read_the_whole_log(stream, subject):
    log = Log()
    slow = SlowLog(log.broker.connect(), stream, subject)
    target = Target(log, connection=slow)
    target.decide(placed())
    async with target.acting():
        await eventually(target.pods.synced.is_set)
        await settled()
        assert target.creates == 0

        slow.gate.set()
        await eventually(lambda: target.creates)


async def test_the_executor_does_not_report_a_delegate_deletion_that_the_pod_watch_already_saw():
    async with Target().acting() as target:
        target.decide(placed())
        await eventually(lambda: ID in target.pods.delegates)
        await target.cluster.delete(PODS, DELEGATE, namespace="default", grace_s=0)
        await eventually(lambda: ID not in target.pods.delegates)
        target.decide(withdrawn())
        await settled()

        assert target.creates == 1
        assert not target.published(DelegateGone)


async def test_the_executor_reports_the_end_of_a_delegate_that_the_watch_missed():
    target = Target()
    async with target.acting():
        await eventually(target.executor.ready.is_set)

        async def vanish(request):
            if request.verb == "create" and request.kind is PODS:
                target.cluster.after = None
                target.cluster.break_watches()
                await target.cluster.delete(PODS, DELEGATE, namespace="default", grace_s=0)
                # Compaction prevents the watch from resuming, and a new list will not show the pod.
                target.cluster.compact()

        target.cluster.after = vanish
        target.decide(placed())
        (event,) = await eventually(lambda: target.published(DelegateGone))

        assert event.end is End.UNKNOWN
        assert target.creates == 1


async def test_the_executor_publishes_the_end_of_a_delegate_only_once_while_appends_are_delayed():
    target = Target()
    target.decide(placed())
    target.decide(withdrawn())
    on_its_way = True
    target.connection.fate = lambda _: (
        AppendOutcome.UNSENT if on_its_way else AppendOutcome.DELIVERED
    )
    async with target.acting():
        await eventually(target.executor.ready.is_set)
        for _ in range(3):
            target.decide(withdrawn(grace_s=1))
            await settled()
        on_its_way = False
        await eventually(lambda: target.published(DelegateGone))
        await settled()

        assert len(target.published(DelegateGone)) == 1


async def test_a_withdrawn_delegate_is_deleted_with_the_proxys_grace_period():
    async with Target().acting() as target:
        target.decide(placed())
        await eventually(lambda: target.pod(DELEGATE))
        await target.bind(DELEGATE, "n1")
        target.decide(withdrawn(grace_s=7))

        async def going():
            return (await target.pod(DELEGATE)).metadata.deletion_grace_period_seconds

        assert await eventually(going) == 7


async def test_the_executor_does_not_delete_a_delegate_twice_while_the_pod_watch_lags():
    async with Target().acting() as target:
        target.decide(placed())
        await eventually(lambda: target.pod(DELEGATE))
        await target.bind(DELEGATE, "n1")
        target.cluster.break_watches()
        target.decide(withdrawn(grace_s=7))
        await eventually(lambda: target.deletes)
        target.decide(withdrawn(grace_s=7))
        await settled()

        assert target.deletes == 1


async def test_a_withdrawal_that_applies_only_to_unstarted_delegates_keeps_a_running_delegate():
    async with Target().acting() as target:
        target.decide(placed())
        await eventually(lambda: target.pod(DELEGATE))
        await target.bind(DELEGATE, "n1")
        await target.set_status(DELEGATE, phase="Running")
        target.decide(withdrawn(unstarted_only=True))
        await settled()

        assert (await target.pod(DELEGATE)).metadata.deletion_timestamp is None


async def test_a_withdrawal_that_applies_only_to_unstarted_delegates_deletes_a_pending_delegate():
    async with Target().acting() as target:
        target.decide(placed())
        await eventually(lambda: target.pod(DELEGATE))
        target.decide(withdrawn(unstarted_only=True))

        async def gone():
            return await target.pod(DELEGATE) is None

        await eventually(gone)


async def test_a_delegate_that_is_withdrawn_before_it_is_created_is_reported_as_never_created():
    target = Target()
    target.decide(placed())
    target.decide(withdrawn())
    async with target.acting():
        (event,) = await eventually(lambda: target.published(DelegateGone))

        assert event.end is End.NEVER_CREATED
        assert target.creates == 0


async def test_a_new_leading_agent_waits_for_create_requests_of_its_predecessor_to_time_out_i1():
    target = Target()
    target.decide(placed())
    target.decide(withdrawn())
    late = manifest()
    begun = target.clock.monotonic()
    async with target.acting():
        await eventually(target.executor.ready.is_set)
        (event,) = await eventually(lambda: target.published(DelegateGone))
        assert event.end is End.NEVER_CREATED
        assert target.clock.monotonic() - begun >= creations.IN_FLIGHT_TIMEOUT_S / 2

        # Should it appear even later, it is deleted by the decision that ended its placement.
        await target.cluster.create(PODS, msgspec.json.decode(late), namespace="default")

        async def gone():
            return await target.pod(DELEGATE) is None

        await eventually(gone)


async def test_namespaces_without_the_opt_in_label_reject_delegates():
    async with Target().acting(opted_in=False) as target:
        target.decide(placed())
        (event,) = await eventually(lambda: target.published(DelegateRejected))

        assert (event.reason, event.placement) == ("NamespaceNotOptedIn", ID)

        target.decide(placed(2, namespace="nowhere"))
        events = await eventually(lambda: target.published(DelegateRejected)[1:])
        assert events[0].reason == "NamespaceMissing"


async def test_a_delegate_is_created_in_a_namespace_that_opted_in_just_before():
    async with Target().acting(opted_in=False) as target:
        await eventually(target.executor.ready.is_set)
        # This makes the executor's namespace cache stale.
        target.cluster.break_watches()
        await target.opt_in()
        target.decide(placed())

        await eventually(lambda: target.pod(DELEGATE))


async def test_a_rejected_delegate_is_reported_once_with_the_error_message_of_the_api_server():
    def quota(request):
        if request.verb == "create" and request.kind is PODS:
            raise Forbidden("pods is forbidden: exceeded quota: small", code=403)

    target = Target()
    target.cluster.validators.append(quota)
    async with target.acting():
        target.decide(placed())
        (event,) = await eventually(lambda: target.published(DelegateRejected))
        await settled()

        assert (event.reason, event.message) == (
            "QuotaExceeded",
            "pods is forbidden: exceeded quota: small",
        )
        assert len(target.published(DelegateRejected)) == 1
        assert target.creates == 1


async def test_an_invalid_pod_manifest_is_rejected():
    async with Target().acting() as target:
        target.home.pod = {"spec": {"containers": 1}}
        target.decide(placed(home=target.home))

        (event,) = await eventually(lambda: target.published(DelegateRejected))
        assert event.reason == "Invalid"


async def test_a_delegate_is_rejected_if_an_unrelated_pod_has_its_name():
    target = Target()
    await target.create_pod(name=DELEGATE)
    async with target.acting():
        target.decide(placed())
        (event,) = await eventually(lambda: target.published(DelegateRejected))

        assert event.reason == "NameTaken"
        assert await target.pod(DELEGATE)


async def test_a_new_delegate_is_created_only_after_an_older_delegate_with_the_same_name_is_gone():
    async with Target().acting() as target:
        target.decide(placed())
        first = await eventually(lambda: target.pod(DELEGATE))
        target.decide(placed(2))
        await settled()
        assert not target.published(DelegateRejected)

        target.decide(withdrawn())

        async def replaced():
            pod = await target.pod(DELEGATE)
            return pod and pod.metadata.uid != first.metadata.uid and pod

        pod = await eventually(replaced)
        assert pod.metadata.labels[KEYS.attempt_label] == "2"


async def test_exactly_one_delegate_exists_after_the_response_to_its_create_request_is_lost():
    target = Target()

    async def lose(request):
        if request.verb == "create" and request.kind is PODS and target.creates == 1:
            raise Unreachable("connection reset")

    target.cluster.after = lose
    async with target.acting():
        target.decide(placed())
        await eventually(lambda: target.pod(DELEGATE))
        await settled()

        assert not target.published(DelegateRejected, DelegateGone)
        assert len((await target.cluster.list(PODS)).items) == 1


async def test_a_delegate_deleted_before_the_create_response_is_not_recreated_i1():
    target = Target()

    async def lose(request):
        if request.verb == "create" and request.kind is PODS:
            await eventually(lambda: ID in target.pods.delegates)
            await target.cluster.delete(PODS, DELEGATE, namespace="default", grace_s=0)
            await eventually(lambda: ID not in target.pods.delegates)
            raise Unreachable("connection reset")

    target.cluster.after = lose
    async with target.acting():
        target.decide(placed())
        await eventually(lambda: target.creates)
        await settled()

        assert target.creates == 1


async def test_exactly_one_delegate_exists_after_the_executor_restarts_during_a_create_request():
    target = Target()

    async def lose(request):
        if request.kind is PODS:
            raise Unreachable("connection reset")

    target.decide(placed())
    async with target.acting():
        await eventually(target.executor.ready.is_set)
        target.cluster.after = lose
        await eventually(lambda: target.creates >= 1)
    target.cluster.after = None
    # The create succeeded, but the executor stopped before it got a response.
    assert await target.pod(DELEGATE)

    again = Target(target.log, target.cluster)
    async with again.acting():
        await eventually(again.executor.ready.is_set)
        await settled()

        assert again.creates == 0
        assert len((await again.cluster.list(PODS)).items) == 1


async def test_a_withdrawn_delegate_is_not_reported_gone_while_its_create_request_is_in_flight():
    target = Target()
    down = True

    async def refuse(request):
        target.creates += request.verb == "create" and request.kind is PODS
        if down and request.verb == "create" and request.kind is PODS:
            raise Unreachable("no answer")

    target.cluster.before = refuse
    async with target.acting():
        target.decide(placed())
        await eventually(lambda: target.creates)
        sent = target.clock.monotonic()
        target.decide(withdrawn())
        (event,) = await eventually(lambda: target.published(DelegateGone))

        assert event.end is End.NEVER_CREATED
        assert target.clock.monotonic() - sent >= creations.IN_FLIGHT_TIMEOUT_S / 2


def failing(target, error):
    """Make every pod create request fail with `error`."""

    async def fail(request):
        target.creates += request.verb == "create" and request.kind is PODS
        if request.verb == "create" and request.kind is PODS:
            raise error

    target.cluster.before = fail


@pytest.mark.parametrize(
    ("error", "said"),
    [
        (Unreachable("etcdserver: request timed out", code=500), "etcdserver: request timed out"),
        (Busy("too many requests"), "too many requests"),
        (Unreachable("reset by peer"), "its API server does not answer: reset by peer"),
    ],
)
async def test_a_persistent_failure_to_create_a_delegate_is_reported_as_a_delay(error, said):
    target = Target()
    failing(target, error)
    async with target.acting():
        target.decide(placed())
        (event,) = await eventually(lambda: target.published(DelegateDelayed))

        assert (event.placement, event.name, event.message) == (ID, DELEGATE, said)


async def test_the_executor_records_why_a_placement_is_waiting_until_its_delegate_exists():
    target = Target()
    target.home.silent = True
    async with target.acting():
        waiting = target.placements.waiting
        target.decide(placed())
        await eventually(lambda: waiting == {ID: "waiting for the pod manifest from cluster c1"})

        hangs = asyncio.Event()

        async def hang(request):
            if request.verb == "create" and request.kind is PODS:
                await hangs.wait()
                raise Unreachable('a webhook said "secret"', code=500)

        target.cluster.before = hang
        target.home.silent = False
        await eventually(lambda: waiting == {ID: WAITING_FOR_API_SERVER})
        hangs.set()
        failed = "a request to the API server failed (Unreachable): see the agent's log for details"
        await eventually(lambda: waiting == {ID: failed})

        target.cluster.before = None
        await eventually(lambda: target.pod(DELEGATE))
        await eventually(lambda: not waiting)


class Reticent(Home):
    """A fake source that serves pod manifests but no ConfigMaps or Secrets."""

    async def ask(self, cluster, topic, question):
        if topic != MANIFESTS_TOPIC:
            raise NoAnswer("no answer")
        return await super().ask(cluster, topic, question)


async def test_the_executor_reports_a_failure_to_copy_an_object_that_a_delegate_needs():
    spec = {**Home().pod["spec"], "volumes": [{"name": "v", "configMap": {"name": "app"}}]}
    home = Reticent(spec=spec)
    async with Target(asker=home).acting() as target:
        target.decide(placed(home=home))
        (event,) = await eventually(lambda: target.published(DelegateDelayed))

        assert event.message == "cannot copy its ConfigMaps and Secrets: no answer"
        assert target.placements.waiting == {ID: "its ConfigMaps and Secrets are being copied"}


async def test_a_delay_is_reported_while_an_older_delegate_with_the_same_name_is_terminating():
    target = Target()
    await target.opt_in()
    old = msgspec.json.decode(manifest(attempt=1))
    old["metadata"]["finalizers"] = ["example.com/slow"]
    await target.cluster.create(PODS, old, namespace="default")
    async with target.acting():
        target.decide(placed(attempt=2))
        (event,) = await eventually(lambda: target.published(DelegateDelayed))

        assert event.placement.endswith(".2")
        assert "of an earlier attempt is still being deleted" in event.message


async def test_a_delegate_is_not_reported_gone_if_its_create_response_was_unreadable_i1(
    monkeypatch,
):
    monkeypatch.setattr(creations, "IN_FLIGHT_TIMEOUT_S", 1000.0)
    target = Target()
    failing(target, ClusterError("the answer is no pod", code=200))
    async with target.acting():
        target.decide(placed())
        await eventually(lambda: target.creates)
        target.decide(withdrawn())
        await settled()

        assert not target.published(DelegateGone)


async def test_a_withdrawn_delegate_is_reported_gone_at_once_if_a_webhook_failure_blocked_it(
    monkeypatch,
):
    monkeypatch.setattr(creations, "IN_FLIGHT_TIMEOUT_S", 1000.0)
    target = Target()
    failing(target, Unreachable('failed calling webhook "gone.example": refused', code=500))
    async with target.acting():
        target.decide(placed())
        await eventually(lambda: target.creates)
        target.decide(withdrawn())
        (event,) = await eventually(lambda: target.published(DelegateGone))

        assert event.end is End.NEVER_CREATED


async def test_creating_a_delegate_is_retried_when_the_api_server_is_unreachable():
    target = Target()
    async with target.acting():
        await eventually(target.executor.ready.is_set)
        target.cluster.stop()
        target.decide(placed())
        await settled()
        target.cluster.start()

        await eventually(lambda: target.pod(DELEGATE))


async def test_a_delegate_of_a_placement_that_is_not_in_the_log_is_kept():
    target = Target()
    await target.opt_in()
    delegate = msgspec.json.decode(manifest())
    await target.cluster.create(PODS, delegate, namespace="default")
    async with target.acting():
        await eventually(target.executor.ready.is_set)
        await settled()

        assert (await target.pod(DELEGATE)).metadata.deletion_timestamp is None


async def test_a_delegate_that_exists_after_its_proxy_was_released_is_deleted_at_once():
    target = Target()
    target.decide(placed())
    target.decide(released())
    await target.opt_in()
    await target.cluster.create(PODS, msgspec.json.decode(manifest()), namespace="default")
    async with target.acting():

        async def gone():
            return await target.pod(DELEGATE) is None

        await eventually(gone)


async def test_no_delegate_is_created_for_a_placement_decided_before_the_target_was_removed():
    target = Target()
    target.decide(placed())
    target.log.decide(ClusterRemoved(cluster="c2"))
    async with target.acting():
        await eventually(target.executor.ready.is_set)
        await settled()
        assert target.creates == 0

        target.decide(placed(2))
        await eventually(lambda: target.pod(DELEGATE))


async def test_the_executor_forgets_a_placement_some_time_after_it_has_ended_and_been_released():
    async with Target().acting() as target:
        target.decide(placed())
        await eventually(lambda: target.pod(DELEGATE))
        target.decide(released())
        target.log.observe(
            "c2",
            TO_C1,
            observed(phase=Phase.SUCCEEDED),
            DelegateGone(placement=ID, namespace="default", name=DELEGATE, end=End.SUCCEEDED),
        )

        await eventually(lambda: not target.placements.ledger.placements)


async def test_a_terminating_namespace_gets_no_delegates():
    target = Target()
    await target.cluster.create(
        NAMESPACES,
        {"metadata": {"name": "going", "labels": OPEN_NAMESPACE}},
    )
    await target.cluster.create(
        PODS,
        {
            "metadata": {"name": "held", "namespace": "going", "finalizers": ["test/hold"]},
            "spec": {"containers": [{"name": "main", "image": "busybox"}]},
        },
        namespace="going",
    )
    await target.cluster.delete(NAMESPACES, "going")
    async with target.acting():
        target.decide(placed(namespace="going"))
        (event,) = await eventually(lambda: target.published(DelegateRejected))

        assert event.reason == "NamespaceTerminating"
