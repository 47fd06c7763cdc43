"""A recorded log, decided again: as it was, and with changes."""

import msgspec
import pytest

from mcs.events.constraints import Dependency
from mcs.events.decisions import Policy
from mcs.events.observations import (
    DelegateGone,
    End,
    NodePoolObserved,
    ObjectObserved,
    Phase,
    ProxyDeleting,
    ProxyGone,
)
from mcs.log.moments import find, parse_moment
from mcs.log.reader import Ends, fold
from mcs.planning.estimate.synthetic import Size, generate
from mcs.planning.playback import play
from mcs.planning.what_if.outcome import difference, figures
from mcs.planning.what_if.recorder import Recorder
from mcs.planning.what_if.recording import faster, recording_of
from mcs.planning.what_if.rerun import Change, rerun
from tests.log_builder import World, delegate, deleted, node, proxy
from tests.planning.histories import Lagging, Working, busy
from tests.random_histories import RandomWorld
from tests.stored_log import StoredLog


async def recorded(world, at=""):
    """What a log recorded, from its first message or a moment on."""
    log, state = StoredLog.of(world), Recorder()
    ends, begin_ms = await Ends.of(log), world.observations[0][2] // 1_000_000
    if at:
        moment = await find(log, parse_moment(at, 0.0), ends, 0.0)
        await fold(log, state, moment.ends)
        begin_ms = moment.time_ns // 1_000_000
    state.begin(begin_ms)
    await fold(log, state, ends)
    return state.recording(world.now_ns // 1_000_000)


@pytest.mark.parametrize("at", ["", "dec:70"])
async def test_without_a_change_it_gives_what_happened(at):
    recording = await recorded(busy(2, pods=100), at)
    again = rerun(recording, Change())
    assert len(again.stays) > 40
    assert figures(again).waits.max_s > 20
    assert sorted(again.stays, key=str) == sorted(recording.outcome.stays, key=str)
    assert again.waiting.keys() == recording.outcome.waiting.keys()


@pytest.mark.parametrize("at", ["", "dec:40"])
@pytest.mark.parametrize("seed", [*range(5), 18])  # 18: a pod ends in the moment of its binding
@pytest.mark.e2e
async def test_it_gives_what_happened_although_real_parts_lag_and_choose_nodes(seed, at):
    recording = await recorded(Lagging(seed, pods=120), at)
    again = rerun(recording, Change())
    assert len(again.stays) > 60
    assert sorted(again.stays, key=str) == sorted(recording.outcome.stays, key=str)


async def test_a_node_is_used_if_a_pod_ran_there_whatever_was_booked():
    world = World()
    world.join("c1", node("n1"), node("n2"))
    world.proxies("c1", proxy("u1"), proxy("u2"))
    booked = world.cycle()
    running = (delegate(each.placement, phase=Phase.RUNNING, node="n2") for each in booked)
    world.delegates("c1", "c1", *running)
    recording = await recorded(world)
    assert {each.node for each in booked} == {"n1", "n2"}
    assert figures(recording.outcome).clusters["c1"].unused == 1
    assert figures(rerun(recording, Change())).clusters["c1"].unused == 1


async def test_pods_wait_for_a_scheduler_that_was_away():
    world = Working()
    world.join("c1", node("n1"))
    world.lasts["u1"] = 10
    world.proxies("c1", proxy("u1"))
    world.wait(30)
    world.settle()
    world.wait(20)
    recording = await recorded(world)
    for change in (Change(), Change(added={"c1": 1})):
        assert figures(rerun(recording, change)).waits.max_s == 30


@pytest.mark.parametrize("seed", range(3))
async def test_any_log_gives_the_same_result_twice(seed):
    world = RandomWorld(seed).run(200)
    for at in ("", f"dec:{len(world.decisions) // 2}"):
        recording = await recorded(world, at)
        for change in (Change(), Change(policy="binpack", without=("c1",))):
            first, second = (msgspec.json.encode(rerun(recording, change)) for _ in range(2))
            assert first == second


async def test_pods_of_a_cluster_without_nodes_run_elsewhere():
    world = Working()
    world.join("c1", node("n1", cpu=4000))
    world.join("c2", node("n2", cpu=1000))
    world.submit("c1", ("early", 60, 500))
    world.wait(10)
    world.submit("c1", ("late", 60, 500), ("large", 60, 2000))
    world.wait(100)
    recording = await recorded(world, "dec:3")

    without = rerun(recording, Change(without=("c1",)))
    assert {stay.uid: stay.target for stay in without.stays} == {"early": "c2", "late": "c2"}
    assert without.waiting.keys() == {"large"}
    assert difference(recording.outcome, without).moved == [("c1", "c2", 2)]

    more = rerun(recording, Change(without=("c1",), added={"c2": 1}))
    assert figures(more).clusters["c2"].nodes == 2
    assert more.waiting.keys() == {"large"}  # the new node is like the old one


async def test_a_pod_that_never_ran_runs_as_long_as_others():
    world = Working()
    world.join("c1", node("n1", cpu=1000))
    world.submit("c1", ("short", 10, 1000))
    world.wait(20)
    world.submit("c1", ("long", 10_000, 1000))
    world.submit("c1", ("next", 99, 1000), ("then", 99, 1000))
    world.wait(30)
    more = rerun(await recorded(world), Change(added={"c1": 1}))
    begun = {stay.uid: stay.begin_ms // 1000 for stay in more.stays}
    assert begun == {"short": 0, "long": 20, "next": 20, "then": 30}


async def test_added_nodes_come_with_their_cluster():
    world = Working()
    world.join("c1", node("n1", cpu=1000))
    world.wait(1000)
    world.join("c2", node("n2", cpu=1000))
    world.submit("c2", ("first", 100, 1000), ("second", 100, 1000))
    world.wait(100)
    more = rerun(await recorded(world), Change(without=("c1",), added={"c2": 1}))
    assert figures(more).used["cpu"] == pytest.approx(1, abs=0.01)


async def test_a_pod_that_its_user_deleted_leaves_when_it_did():
    world = Working()
    world.join("c1", node("n1", cpu=1000))
    world.submit("c1", ("web", 10_000, 1000))
    world.submit("c1", ("waits", 5, 1000), ("given-up", 5, 1000))
    world.wait(30)
    named = [
        {"uid": uid, "namespace": "default", "name": f"pod-{uid}"} for uid in ("given-up", "web")
    ]
    world.proxies("c1", *(ProxyDeleting(**each, grace_s=0) for each in named))
    world.proxies("c1", *(ProxyGone(**each) for each in named))
    recording = await recorded(world)
    again = rerun(recording, Change())
    (web, waits) = again.stays
    assert (web.uid, web.end_ms // 1000) == ("web", 30)
    assert (waits.uid, waits.begin_ms // 1000) == ("waits", 30)
    assert not again.waiting


@pytest.mark.parametrize(("lost", "ends_s"), [(False, 90), (True, 60)])
async def test_a_deleted_pod_keeps_its_room_for_as_long_as_it_did_in_a_live_cluster(lost, ends_s):
    world = Working(Policy(lost_after_s=40 if lost else 1000))
    world.join("c1", node("n1", cpu=1000))
    world.join("c2", node("n2", cpu=2000))
    world.submit("c1", ("web", 10_000, 1000))
    for second in range(1, 91):
        world.heartbeat("c1")
        world.wait(1)
        if second == 60:
            world.proxies("c1", deleted("web"))
        world.settle()
    gone = DelegateGone(placement="web.1", namespace="default", name="d", end=End.DELETED)
    world.delegates("c2", "c1", gone)
    world.wait(10)
    (stay,) = rerun(await recorded(world), Change(without=("c2",))).stays
    assert (stay.target, stay.end_ms // 1000) == ("c1", ends_s)


async def test_a_pod_that_makes_room_begins_again():
    classes = [
        ObjectObserved(kind="PriorityClass", name=name, value=value)
        for name, value in (("urgent", "1000"), ("batch", "-10"))
    ]
    world = Working()
    world.join("c1", node("n1", cpu=1000), *classes)
    for uid, lasts_s in (("batch", 30), ("urgent", 20)):
        world.lasts[uid] = lasts_s
        needs = (Dependency(kind="PriorityClass", name=uid),)
        world.proxies("c1", proxy(uid, cpu=1000, dependencies=needs))
        world.settle()
        world.wait(10)
    world.wait(90)
    again = rerun(await recorded(world), Change())
    seconds = [(s.uid, s.begin_ms // 1000, s.end_ms // 1000) for s in again.stays]
    assert seconds == [("batch", 0, 10), ("urgent", 10, 30), ("batch", 30, 60)]
    assert (figures(again).ran, figures(again).waits.max_s) == (2, 0)


async def test_nodes_come_when_they_came():
    world = Working()
    pool = NodePoolObserved(name="big", nodes=0, limit=1, allocatable={"cpu": 4000, "pods": 9})
    world.join("c1", node("n1", cpu=100), pool)
    world.proxies("c1")
    world.submit("c1", ("u1", 10, 2000))
    world.wait(60)
    world.capacity("c1", node("new", cpu=4000))
    world.wait(1)
    (stay,) = rerun(await recorded(world), Change()).stays
    assert (stay.node, stay.begin_ms // 1000) == ("new", 60)


def test_a_trace_gives_the_figures_of_an_estimate():
    workload = generate("bursts", Size(clusters=3, nodes=2, pods=200), 1).faster(2)
    played = play(workload, Policy().score)
    outcome = rerun(recording_of(workload), Change())
    starts = {stay.uid: (stay.target, stay.node, stay.begin_ms) for stay in outcome.stays}
    assert starts == {
        run.pod.name: (run.target, run.node, run.begin_s * 1000) for run in played.runs
    }
    assert (
        figures(rerun(faster(recording_of(workload), 4), Change())).waits.mean_s
        > figures(outcome).waits.mean_s
    )
