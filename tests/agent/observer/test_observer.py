"""Tests for the observer's resyncs, its change events and the ends of delegates."""

import asyncio

import msgspec

from mcs.events import codec
from mcs.events.downgrades import DOWNGRADES
from mcs.events.frames import digest
from mcs.events.groups import Group
from mcs.events.node_pools import NodePoolGone, NodePoolObserved
from mcs.events.observations import (
    DelegateGone,
    DelegateObserved,
    DelegateRejected,
    End,
    NodeGone,
    NodeObserved,
    Phase,
    PodGone,
    PodObserved,
    ProxyDeleting,
    ProxyGone,
    ProxyObserved,
    ResyncCompleted,
    ResyncStarted,
    VirtualNodeObserved,
)
from mcs.kubernetes.kinds import NODES, PODS
from mcs.names import PROVIDER, VIRTUAL_NODE_TAINT
from mcs.ports import Stream
from mcs.projections.membership import ClusterMember as FederationMember
from mcs.projections.membership import FrameAdmission, Membership
from mcs.testing.event_log import AppendOutcome
from tests.support.clocks import turns
from tests.support.members import KEYS, Log
from tests.support.observer_target import TO_C1, TO_C3, Target, placed
from tools.polling import eventually


def kinds(events):
    return [type(event).__name__ for event in events]


async def test_an_epoch_begins_with_a_resync_of_each_channel():
    target = Target()
    await target.node("n1")
    await target.pod("other", nodeName="n1")
    await target.pod("unbound")
    await target.proxy("proxy")
    await target.delegate("delegate", "u1")
    async with target.running():
        pass

    capacity = target.published("capacity")
    assert kinds(capacity) == [
        "ResyncStarted",
        "NodeObserved",
        "PodsObserved",
        "NodePoolObserved",
        "ResyncCompleted",
    ]
    assert capacity[1].allocatable == {"cpu": 940, "pods": 110}
    assert capacity[3] == NodePoolObserved(name="default", nodes=1)
    assert kinds(target.published("proxy")) == ["ResyncStarted", "ProxyObserved", "ResyncCompleted"]
    delegates = target.published(TO_C1, DelegateObserved)
    assert [event.placement for event in delegates] == ["u1.1"]
    assert capacity[-1].started == target.observer.resyncs["capacity"] == 1


async def test_objects_are_listed_only_after_the_resync_started_event_is_in_the_log():
    target = Target()
    reachable = asyncio.Event()
    target.connection.fate = lambda _: (
        AppendOutcome.DELIVERED if reachable.is_set() else AppendOutcome.UNSENT
    )
    async with target.running(complete=False):
        for _ in range(10):
            await target.clock.advance(1)
        assert target.cluster.requests == 0

        reachable.set()
        await target.clock.advance(10)
        await eventually(target.observer.complete.is_set)
        assert target.cluster.requests > 0


async def test_only_sources_publish_proxies_and_only_targets_publish_delegates():
    for roles, channels in ("source", ["proxy"]), ("target", [TO_C1]):
        target = Target(roles=(roles,))
        await target.proxy("proxy")
        await target.delegate("delegate", "u1")
        async with target.running():
            pass

        opened = [channel for channel in ("proxy", TO_C1) if target.published(channel)]
        assert opened == channels


async def test_debug_messages_name_the_pods_that_were_published(caplog):
    caplog.set_level("DEBUG", "mcs")
    target = Target()
    async with target.running():
        await target.proxy("a")
        await target.delegate("b", "u1", nodeName="n1")
        await target.settled()

    assert "proxy default/a: published" in caplog.messages
    assert "delegate default/b of c1: published Pending on n1" in caplog.messages


async def test_an_observation_is_published_again_only_when_it_changed():
    target = Target()
    await target.node("n1")
    await target.pod("other", nodeName="n1")
    await target.proxy("proxy")
    placed(target.log, "u1")
    await target.delegate("delegate", "u1")
    async with target.running():
        before = {name: len(target.published(name)) for name in ("capacity", "proxy", TO_C1)}
        await target.cluster.patch(NODES, "n1", {"metadata": {"annotations": {"seen": "now"}}})
        await target.patch("other", {"annotations": {"x": "y"}})
        await target.status("proxy", message="our own status write")
        await target.patch("delegate", {"finalizers": ["somebody.example/keeps"]})
        await target.settled()

    assert before == {name: len(target.published(name)) for name in before}


async def test_the_observer_publishes_changes_to_nodes_and_node_pools():
    target = Target()
    await target.node("n1", agentpool="a")
    async with target.running():
        await target.node("n2", agentpool="b")
        await target.cluster.patch(NODES, "n1", {"spec": {"unschedulable": True}})
        await target.cluster.delete(NODES, "n2")
        await eventually(lambda: target.published("capacity", NodePoolGone))

    after = target.published("capacity")[4:]
    assert kinds(after) == [
        "NodeObserved",
        "NodePoolObserved",
        "NodeObserved",
        "NodeGone",
        "NodePoolGone",
    ]
    assert after[2].cordoned
    assert after[3] == NodeGone(name="n2")
    assert after[4] == NodePoolGone(name="b")


async def test_a_pod_counts_as_using_capacity_from_when_it_is_bound_until_it_terminates():
    target = Target()
    async with target.running():
        pod = await target.pod("other")
        await turns()
        binding = {"metadata": {"name": "other"}, "target": {"kind": "Node", "name": "n1"}}
        await target.cluster.create(
            PODS, binding, namespace="default", name="other", subresource="binding"
        )
        await eventually(lambda: target.published("capacity", PodObserved))
        summed = target.observer.usage.used
        assert summed["n1"]["cpu"] == 200

        await target.status("other", phase="Succeeded")
        await eventually(lambda: target.published("capacity", PodGone))
        await target.delete("other")
        await target.settled()
        assert summed == {}

    assert target.published("capacity", PodObserved)[0].node == "n1"
    assert target.published("capacity", PodGone) == [PodGone(uid=pod.metadata.uid)]


async def test_a_full_resync_publishes_pods_in_the_columnar_format():
    target = Target()
    for name in "ab":
        await target.pod(name, nodeName="n1")
    async with target.running():
        await target.pod("c", nodeName="n1")
        await eventually(lambda: target.published("capacity", PodObserved))

    published = kinds(target.published("capacity"))
    assert published == ["ResyncStarted", "PodsObserved", "ResyncCompleted", "PodObserved"]


async def test_a_resync_publishes_each_object_once():
    target = Target()
    await target.node("n1")
    pod = await target.pod("a", nodeName="n1")
    async with target.running():
        capacity = target.observer.capacity
        capacity.start_resync()
        node, used = target.nodes.real["n1"], target.pods.others[pod.metadata.uid]
        for _ in range(2):
            capacity.on_node(node, node)
            capacity.on_unmanaged_pod(used, used)
        await target.settled()

        events = kinds(target.published("capacity"))
        assert events[-2:] == ["ResyncCompleted", "NodeObserved"]

        capacity.finish_resync()
        await target.settled()

    events = kinds(target.published("capacity"))
    assert events[-3:] == ["NodeObserved", "PodsObserved", "NodePoolObserved"]


async def test_a_pod_deleted_during_a_resync_is_published_as_existing_and_then_as_gone():
    target = Target()
    pod = await target.pod("a", nodeName="n1")
    async with target.running():
        capacity = target.observer.capacity
        capacity.start_resync()
        used = target.pods.others[pod.metadata.uid]
        capacity.on_unmanaged_pod(used, used)
        capacity.on_unmanaged_pod(used, None)
        await target.settled()

    assert kinds(target.published("capacity"))[-2:] == ["PodsObserved", "PodGone"]


async def test_proxies_and_virtual_nodes_do_not_count_as_capacity():
    target = Target()
    await target.node("mcs-c3", **{VIRTUAL_NODE_TAINT: PROVIDER, KEYS.target_label: "c3"})
    await target.pod("foreign", nodeName="mcs-c3")
    await target.proxy("proxy")
    async with target.running():
        await target.cluster.patch(NODES, "mcs-c3", {"spec": {"unschedulable": True}})
        await eventually(lambda: len(target.published("proxy", VirtualNodeObserved)) == 2)
        assert target.published("capacity", NodeObserved, PodObserved) == []

        await target.cluster.delete(NODES, "mcs-c3")
        await eventually(lambda: len(target.published("proxy", VirtualNodeObserved)) == 3)

    assert target.published("proxy", VirtualNodeObserved) == [
        VirtualNodeObserved(target="c3"),
        VirtualNodeObserved(target="c3", cordoned=True),
        VirtualNodeObserved(target="c3", cordoned=True, present=False),
    ]


async def test_a_proxy_is_published_when_its_deletion_starts_and_again_when_it_is_gone():
    target = Target()
    async with target.running():
        pod = await target.proxy("proxy", finalizers=[KEYS.proxy_finalizer])
        await target.delete("proxy", grace_s=30)
        await eventually(lambda: target.published("proxy", ProxyDeleting))
        await target.patch("proxy", {"finalizers": None})
        await eventually(lambda: target.published("proxy", ProxyGone))

    events = target.published("proxy", ProxyObserved, ProxyDeleting, ProxyGone)
    assert kinds(events)[:2] == ["ProxyObserved", "ProxyDeleting"]
    assert events[-1] == ProxyGone(uid=pod.metadata.uid, namespace="default", name="proxy")


async def test_a_proxy_with_an_invalid_annotation_is_published_with_an_error_message():
    target = Target()
    await target.proxy("bad")
    await target.patch("bad", {"annotations": {KEYS.removed_fields_annotation: "{not json"}})
    await target.proxy("good")
    async with target.running():
        pass

    bad, good = target.published("proxy", ProxyObserved)
    assert "unreadable annotation" in bad.problem
    assert not good.problem


async def test_how_a_delegate_ended_is_derived_from_its_last_known_state():
    ends = {}
    for end, status, grace_s in (
        (End.SUCCEEDED, {"phase": "Succeeded"}, 0),
        (End.FAILED, {"phase": "Failed"}, 0),
        (End.DELETED, {}, 30),
        (End.UNKNOWN, {}, None),
    ):
        target = Target()
        await target.delegate("d", "u1", nodeName="n1", terminationGracePeriodSeconds=30)
        async with target.running():
            if status:
                await target.status("d", **status)
            if grace_s:
                await target.delete("d", grace_s=grace_s)
            await turns()
            if grace_s is None:
                target.pods.replace([])
            else:
                await target.delete("d")
            await eventually(lambda target=target: target.published(TO_C1, DelegateGone))
        (gone,) = target.published(TO_C1, DelegateGone)
        ends[end] = gone.end
        assert (gone.placement, gone.namespace, gone.name) == ("u1.1", "default", "d")

    assert ends == {end: end for end in ends}


async def test_the_first_delegate_from_a_new_source_triggers_a_resync_of_that_sources_channel():
    target = Target()
    async with target.running():
        lists = target.cluster.requests
        await target.delegate("d", "u1", source="c3")
        await eventually(lambda: TO_C3 in target.observer.resyncs)

    events = target.published(TO_C3)
    assert kinds(events) == [
        "ResyncStarted",
        "DelegateObserved",
        "ResyncStarted",
        "DelegateObserved",
        "ResyncCompleted",
    ]
    reasons = [event.reason for event in events if isinstance(event, ResyncStarted)]
    # The observer started both resyncs on its own.
    assert reasons == ["first use", "after first use"]
    # The only request is the test's own create, so the resync listed nothing.
    assert target.cluster.requests == lists + 1


async def test_a_new_channel_starts_a_resync_before_its_first_delegate_rejection_is_published():
    target = Target()
    async with target.running():
        event = DelegateRejected(placement="u1.1", namespace="n", name="d", reason="Forbidden")
        await target.publisher.publish(TO_C3, event)
        await eventually(lambda: TO_C3 in target.observer.resyncs)

    assert kinds(target.published(TO_C3))[:2] == ["ResyncStarted", "DelegateRejected"]


async def test_the_channel_of_a_source_with_placements_is_resynced_even_without_delegates():
    target = Target()
    placed(target.log, "u1", source="c3")
    async with target.running():
        pass

    assert kinds(target.published(TO_C3)) == ["ResyncStarted", "ResyncCompleted"]


async def test_a_restarted_observer_reports_only_the_delegates_that_disappeared_as_gone():
    log = Log()
    first = Target(log, epoch=1)
    for uid in "lives", "vanishes", "ends":
        placed(log, uid)
        await first.delegate(uid, uid)
    async with first.running():
        await first.status("ends", phase="Succeeded")
        await eventually(
            lambda: any(e.phase.ended for e in first.published(TO_C1, DelegateObserved))
        )
    await first.delete("vanishes")
    await first.delete("ends")
    placed(log, "never-seen")
    second = Target(log, first.cluster, epoch=2)
    async with second.running():
        pass

    gone = {event.placement: event.end for event in second.published(TO_C1, DelegateGone)}
    assert gone == {"vanishes.1": End.UNKNOWN, "ends.1": End.SUCCEEDED}

    third = Target(log, first.cluster, epoch=3)
    async with third.running():
        pass
    assert len(third.published(TO_C1, DelegateGone)) == 2


async def test_a_terminating_delegate_that_disappears_during_an_agent_restart_is_reported_deleted():
    log = Log()
    first = Target(log, epoch=1)
    placed(log, "u1")
    await first.delegate("d", "u1", nodeName="n1", terminationGracePeriodSeconds=30)
    async with first.running():
        await first.delete("d", grace_s=30)
        await eventually(lambda: any(e.deleting for e in first.published(TO_C1, DelegateObserved)))
    await first.delete("d")
    second = Target(log, first.cluster, epoch=2)
    async with second.running():
        pass

    assert [event.end for event in second.published(TO_C1, DelegateGone)] == [End.DELETED]


async def test_a_vanished_delegate_is_reported_gone_even_if_its_placement_is_not_in_the_log():
    log = Log()
    log.observe(
        "c2",
        TO_C1,
        ResyncStarted(),
        DelegateObserved(placement="u1.1", namespace="default", name="d", uid="d", node="n1"),
    )
    second = Target(log, epoch=2)
    async with second.running():
        pass

    assert [event.placement for event in second.published(TO_C1, DelegateGone)] == ["u1.1"]


async def test_a_requested_resync_publishes_all_objects_again():
    target = Target()
    await target.node("n1")
    await target.proxy("proxy")
    placed(target.log, "u1")
    await target.delegate("delegate", "u1")
    async with target.running() as running:
        await running.clock.advance(10)
        assert target.observer.request_resync()
        known = dict(target.observer.resyncs)
        await eventually(
            lambda: all(target.observer.resyncs[name] > started for name, started in known.items())
        )

    for channel, kind in (
        ("capacity", NodeObserved),
        ("proxy", ProxyObserved),
        (
            TO_C1,
            DelegateObserved,
        ),
    ):
        events = target.published(channel)
        starts = [at for at, event in enumerate(events) if isinstance(event, ResyncStarted)]
        again = events[starts[-1] :]
        assert isinstance(again[-1], ResyncCompleted)
        assert [type(event) for event in again].count(kind) == 1


async def test_a_single_channel_can_be_resynced():
    target = Target()
    async with target.running():
        await target.clock.advance(10)
        before = dict(target.observer.resyncs)
        assert target.observer.request_resync("capacity")
        await eventually(lambda: target.observer.resyncs["capacity"] > before["capacity"])
        await target.settled()

    assert target.observer.resyncs["proxy"] == before["proxy"]


async def test_the_channel_for_cluster_events_can_be_resynced():
    target = Target()
    async with target.running():
        assert target.observer.request_resync("cluster")
        await eventually(lambda: "cluster" in target.observer.resyncs)

    assert kinds(target.published("cluster")) == ["ResyncStarted", "ResyncCompleted"]


async def test_resync_requests_are_rate_limited():
    target = Target()
    async with target.running():
        assert not target.observer.request_resync("capacity")
        assert not target.observer.request_resync("no-such-channel")
        await target.clock.advance(10)
        assert target.observer.request_resync("capacity")
        await eventually(lambda: target.observer.resyncs["capacity"] > 1)
        assert not target.observer.request_resync("capacity")


async def test_a_change_of_the_event_schema_version_publishes_all_objects_again(monkeypatch):
    def without_group(event):
        return (
            msgspec.structs.replace(event, group=None)
            if isinstance(event, ProxyObserved)
            else event,
        )

    for module in ("events.downgrades", "agent.observer.observer"):
        monkeypatch.setattr(f"mcs.{module}.SCHEMA", 2)
    monkeypatch.setitem(DOWNGRADES, 2, without_group)
    target = Target()
    annotations = KEYS.group_annotation, KEYS.group_size_annotation
    grouped_by = dict(zip(annotations, ("g", "2"), strict=True))
    await target.proxy("p", annotations={KEYS.elect_annotation: "", **grouped_by})
    async with target.running():
        for schema in (1, 2):
            before = dict(target.observer.resyncs)
            target.observer.set_schema_version(schema)
            await eventually(
                lambda before=before: all(
                    target.observer.resyncs[name] > started for name, started in before.items()
                )
            )
        await target.settled()
        last = dict(target.observer.resyncs)
        target.observer.set_schema_version(2)
        await target.settled()

    grouped = Group(name="g", size=2)
    groups = [seen.group for seen in target.published("proxy", ProxyObserved)]
    assert groups == [grouped, None, grouped]
    assert target.observer.resyncs == last


async def test_every_frame_is_stored_even_if_the_first_acknowledgement_of_each_append_is_lost():
    target = Target()
    await target.node("n1")
    for name in "abc":
        await target.proxy(name)
        await target.delegate(f"d-{name}", name)
    sent = []

    def lose_first_answers(messages):
        sent.append(messages[0])
        return (
            AppendOutcome.ANSWER_LOST if sent.count(messages[0]) == 1 else AppendOutcome.DELIVERED
        )

    target.connection.fate = lose_first_answers
    async with target.running(complete=False):
        for _ in range(200):
            await target.clock.advance(1)
            if target.observer.complete.is_set():
                break
        assert target.observer.complete.is_set()

    admissions = admitted(target.log)
    assert set(admissions) == {FrameAdmission.ACCEPTED, FrameAdmission.OLD}
    assert admissions.count(FrameAdmission.ACCEPTED) == admissions.count(FrameAdmission.OLD)


def admitted(log):
    """Return how a scheduler would admit each frame of c2 after a join at sequence 1."""
    membership = Membership()
    membership.members["c2"] = FederationMember(name="c2", uid="", epoch=1)
    found = []
    for message in log.broker.streams[Stream.OBSERVATIONS].messages:
        frame, _ = codec.decode_observation(message.subject, message.data)
        found.append(
            membership.admit_frame(
                frame, message.sequence, digest(message.subject, message.data), 0
            )
        )
    return found


async def test_the_capacity_summary_adds_up_observed_nodes_and_pods():
    target = Target()
    await target.node("n1", zone="z")
    await target.node("n2", zone="z")
    await target.pod("other", nodeName="n1")
    await target.delegate("d", "u1", nodeName="n2")
    async with target.running():
        summary = target.observer.summarize_capacity()

    assert summary.totals == {"cpu": 1880, "pods": 220}
    assert summary.free == {"cpu": 1480, "pods": 218}
    assert (summary.nodes, summary.pods) == (2, 2)
    assert target.published(TO_C1, DelegateObserved)[0].phase is Phase.PENDING
