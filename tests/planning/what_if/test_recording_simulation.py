"""Tests of simulating a recorded log, both unchanged and with changes."""

import msgspec
import pytest

from mcs.events.constraints import Dependency
from mcs.events.decisions import DEFAULT_POLICY, Policy
from mcs.events.groups import Group
from mcs.events.node_pools import NodePoolObserved
from mcs.events.observations import (
    DelegateGone,
    End,
    ObjectObserved,
    Phase,
    PodGone,
    ProxyDeleting,
    ProxyGone,
)
from mcs.planning.estimate.metrics import compute_workload_metrics
from mcs.planning.estimate.synthetic import MODELS, WorkloadSize, generate_workload
from mcs.planning.estimate.workload_simulation import simulate_workload
from mcs.planning.what_if.load import speed_up_recording
from mcs.planning.what_if.outcome import compare_outcomes, compute_statistics
from mcs.planning.what_if.recording import (
    convert_workload_to_recording,
)
from mcs.planning.what_if.recording_simulation import WhatIfChange, simulate_recording
from tests.log_builder import World, delegate, deleted, node, pod, proxy
from tests.planning.histories import LaggingWorld, RunningPodsWorld, generate_busy_log
from tests.random_histories import RandomWorld
from tests.support.recordings import record


@pytest.mark.parametrize("at", ["", "dec:70"])
async def test_an_unchanged_simulation_reproduces_the_recorded_outcome(at):
    recording = await record(generate_busy_log(2, pods=100), at)
    again = simulate_recording(recording, WhatIfChange())
    assert len(again.runs) > 40
    assert compute_statistics(again).waits.max_s > 20
    assert sorted(again.runs, key=str) == sorted(recording.outcome.runs, key=str)
    assert again.waiting.keys() == recording.outcome.waiting.keys()


@pytest.mark.parametrize("at", ["", "dec:40"])
# With seed 18, a pod finishes in the millisecond in which it is bound.
@pytest.mark.parametrize("seed", [*range(5), 18])
@pytest.mark.e2e
async def test_the_simulation_reproduces_the_recorded_outcome_even_if_the_scheduler_lagged(
    seed, at
):
    recording = await record(LaggingWorld(seed, pods=120), at)
    again = simulate_recording(recording, WhatIfChange())
    assert len(again.runs) > 60
    assert sorted(again.runs, key=str) == sorted(recording.outcome.runs, key=str)


async def test_a_pod_counts_as_using_the_node_it_was_bound_to_rather_than_the_reserved_node():
    world = World()
    world.join("c1", node("n1"), node("n2"))
    world.proxies("c1", proxy("u1"), proxy("u2"))
    booked = world.cycle()
    running = (delegate(each.placement, phase=Phase.RUNNING, node="n2") for each in booked)
    world.delegates("c1", "c1", *running)
    recording = await record(world)
    assert {each.node for each in booked} == {"n1", "n2"}
    assert compute_statistics(recording.outcome).clusters["c1"].unused == 1
    assert (
        compute_statistics(simulate_recording(recording, WhatIfChange())).clusters["c1"].unused == 1
    )


async def test_simulated_pods_wait_during_a_recorded_scheduler_outage():
    world = RunningPodsWorld()
    world.join("c1", node("n1"))
    world.lasts["u1"] = 10
    world.proxies("c1", proxy("u1"))
    world.wait(30)
    world.settle()
    world.wait(20)
    recording = await record(world)
    for change in (WhatIfChange(), WhatIfChange(added={"c1": 1})):
        assert compute_statistics(simulate_recording(recording, change)).waits.max_s == 30
    faster = simulate_recording(speed_up_recording(recording, 10), WhatIfChange())
    assert compute_statistics(faster).waits.max_s == 30


@pytest.mark.parametrize("load", [0.1, 1, 10])
async def test_the_load_does_not_change_the_waits_of_pods_that_can_never_run(load):
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=1000))
    world.submit("c1", ("stays", 5, 2000), ("given-up", 5, 2000))
    world.wait(30)
    world.proxies("c1", deleted("given-up"))
    world.wait(70)
    outcome = simulate_recording(speed_up_recording(await record(world), load), WhatIfChange())
    waits = compute_statistics(outcome).waits
    assert (waits.p50_s, waits.max_s, waits.deleted, waits.still_waiting) == (30, 100, 1, 1)


@pytest.mark.parametrize("load", [0.1, 10])
async def test_the_load_does_not_change_how_long_a_pod_without_mcs_blocks_a_node(load):
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=1000))
    world.wait(50)
    world.capacity("c1", pod("plain", "n1", 1000))
    world.submit("c1", ("blocked", 5, 1000))
    world.wait(30)
    world.capacity("c1", PodGone(uid="plain"))
    world.settle()
    world.wait(10)
    outcome = simulate_recording(speed_up_recording(await record(world), load), WhatIfChange())
    assert compute_statistics(outcome).waits.mean_s == pytest.approx(30, abs=1)


def generate_starving_log(policy, **heartbeat):
    """Generate a log in which small pods keep arriving while a large pod needs the whole node."""
    world = RunningPodsWorld(msgspec.structs.replace(policy, lost_after_s=10_000))
    world.join("c1", node("n1", cpu=4000))
    world.heartbeat("c1", **heartbeat)
    for number in range(40):
        world.submit("c1", (f"small-{number}", 250, 1000))
        if number == 20:
            world.submit("c1", ("large", 10, 4000))
        for _ in range(10):
            world.wait(10)
            world.settle()
    world.wait(2000)
    return world


def get_large_wait_s(outcome):
    (run,) = [run for run in outcome.runs if run.uid == "large"]
    return (run.begin_ms - outcome.pods["large"].arrived_ms) // 1000


@pytest.mark.parametrize(("percent", "starves"), [(100, False), (0, True)])
async def test_the_simulation_reproduces_recorded_node_reservations(percent, starves):
    world = generate_starving_log(Policy(reserve_after_s=330), reservable_percent=percent)
    recording = await record(world)
    again = simulate_recording(recording, WhatIfChange())
    assert (get_large_wait_s(again) > 2000) == starves
    assert sorted(again.runs, key=str) == sorted(recording.outcome.runs, key=str)


@pytest.mark.parametrize("load", [0.8, 1, 1.5])
async def test_reservations_can_be_tried_on_a_log_that_has_none(load):
    recording = speed_up_recording(await record(generate_starving_log(Policy())), load)
    outcome = simulate_recording(recording, WhatIfChange(reserve_after_s=330))
    assert 330 <= get_large_wait_s(outcome) <= 330 + 250 + 60


async def test_a_pod_that_fails_before_it_is_placed_stops_waiting():
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=1000))
    world.submit("c1", ("late", 5, 2000))
    world.wait(30)
    world.proxies("c1", proxy("late", cpu=2000, ended=True))
    world.wait(70)
    waits = compute_statistics((await record(world)).outcome).waits
    assert (waits.max_s, waits.still_waiting, waits.lower_bound) == (30, 0, True)


async def test_a_later_report_does_not_restart_a_pod_that_has_finished_in_the_simulation():
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=1000))
    world.submit("c1", ("first", 60, 1000), ("second", 5, 1000))
    world.wait(30)
    world.proxies("c1", proxy("second", cpu=1000, priority=1))
    world.wait(70)
    more = simulate_recording(await record(world), WhatIfChange(added={"c1": 1}))
    assert [run.uid for run in more.runs] == ["first", "second"]


async def test_each_recorded_gang_counts_as_one_job_even_if_its_name_is_reused():
    world, requests = World(), {"cpu": 100, "nvidia.com/gpu": 4}
    world.join("c1", node("n1"))
    group = Group(name="train", size=2)
    for uids in ("ab", "cd"):
        world.proxies("c1", *(proxy(uid, requests=requests, group=group) for uid in uids))
        world.cycle()
    (row,) = compute_statistics((await record(world)).outcome).waits_by_size
    assert (row.size, row.jobs, row.waits.still_waiting) == ("8 GPUs", 2, 2)


@pytest.mark.parametrize("seed", range(3))
async def test_simulating_a_random_log_is_deterministic(seed):
    world = RandomWorld(seed).run(200)
    for at in ("", f"dec:{len(world.decisions) // 2}"):
        recording = await record(world, at)
        for change in (WhatIfChange(), WhatIfChange(policy="binpack", without=("c1",))):
            first, second = (
                msgspec.json.encode(simulate_recording(recording, change)) for _ in range(2)
            )
            assert first == second


async def test_pods_move_to_other_clusters_when_a_cluster_loses_its_nodes():
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=4000))
    world.join("c2", node("n2", cpu=1000))
    world.submit("c1", ("early", 60, 500))
    world.wait(10)
    world.submit("c1", ("late", 60, 500), ("large", 60, 2000))
    world.wait(100)
    recording = await record(world, "dec:3")

    without = simulate_recording(recording, WhatIfChange(without=("c1",)))
    assert {stay.uid: stay.target for stay in without.runs} == {"early": "c2", "late": "c2"}
    assert without.waiting.keys() == {"large"}
    assert compare_outcomes(recording.outcome, without).moved == [("c1", "c2", 2)]

    more = simulate_recording(recording, WhatIfChange(without=("c1",), added={"c2": 1}))
    assert compute_statistics(more).clusters["c2"].nodes == 2
    # The added node is a copy of the existing node, so it is also too small.
    assert more.waiting.keys() == {"large"}


async def test_a_pod_that_never_ran_gets_the_duration_of_other_pods():
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=1000))
    world.submit("c1", ("short", 10, 1000))
    world.wait(20)
    world.submit("c1", ("long", 10_000, 1000))
    world.submit("c1", ("next", 99, 1000), ("then", 99, 1000))
    world.wait(30)
    more = simulate_recording(await record(world), WhatIfChange(added={"c1": 1}))
    begun = {stay.uid: stay.begin_ms // 1000 for stay in more.runs}
    assert begun == {"short": 0, "long": 20, "next": 20, "then": 30}


async def test_nodes_added_in_a_simulation_count_as_capacity_only_after_their_cluster_joins():
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=1000))
    world.wait(1000)
    world.join("c2", node("n2", cpu=1000))
    world.submit("c2", ("first", 100, 1000), ("second", 100, 1000))
    world.wait(100)
    more = simulate_recording(await record(world), WhatIfChange(without=("c1",), added={"c2": 1}))
    assert compute_statistics(more).used["cpu"] == pytest.approx(1, abs=0.01)


async def test_a_simulated_pod_is_deleted_at_the_same_time_as_the_recorded_pod():
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=1000))
    world.submit("c1", ("web", 10_000, 1000))
    world.submit("c1", ("waits", 5, 1000), ("given-up", 5, 1000))
    world.wait(30)
    named = [
        {"uid": uid, "namespace": "default", "name": f"pod-{uid}"} for uid in ("given-up", "web")
    ]
    world.proxies("c1", *(ProxyDeleting(**each, grace_s=0) for each in named))
    world.proxies("c1", *(ProxyGone(**each) for each in named))
    recording = await record(world)
    again = simulate_recording(recording, WhatIfChange())
    (web, waits) = again.runs
    assert (web.uid, web.end_ms // 1000) == ("web", 30)
    assert (waits.uid, waits.begin_ms // 1000) == ("waits", 30)
    assert not again.waiting


@pytest.mark.parametrize(("lost", "ends_s"), [(False, 90), (True, 60)])
async def test_a_simulated_pod_terminates_at_the_recorded_time_unless_its_cluster_was_lost(
    lost, ends_s
):
    world = RunningPodsWorld(Policy(lost_after_s=40 if lost else 1000))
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
    (stay,) = simulate_recording(await record(world), WhatIfChange(without=("c2",))).runs
    assert (stay.target, stay.end_ms // 1000) == ("c1", ends_s)


async def test_a_preempted_pod_restarts_with_its_full_duration():
    classes = [
        ObjectObserved(kind="PriorityClass", name=name, value=value)
        for name, value in (("urgent", "1000"), ("batch", "-10"))
    ]
    world = RunningPodsWorld()
    world.join("c1", node("n1", cpu=1000), *classes)
    for uid, lasts_s in (("batch", 30), ("urgent", 20)):
        world.lasts[uid] = lasts_s
        needs = (Dependency(kind="PriorityClass", name=uid),)
        world.proxies("c1", proxy(uid, cpu=1000, dependencies=needs))
        world.settle()
        world.wait(10)
    world.wait(90)
    again = simulate_recording(await record(world), WhatIfChange())
    seconds = [(s.uid, s.begin_ms // 1000, s.end_ms // 1000) for s in again.runs]
    assert seconds == [("batch", 0, 10), ("urgent", 10, 30), ("batch", 30, 60)]
    # The wait after the preemption counts too.
    assert (compute_statistics(again).ran, compute_statistics(again).waits.max_s) == (2, 20)


async def test_autoscaled_nodes_appear_at_their_recorded_time():
    world = RunningPodsWorld()
    pool = NodePoolObserved(name="big", nodes=0, limit=1, allocatable={"cpu": 4000, "pods": 9})
    world.join("c1", node("n1", cpu=100), pool)
    world.proxies("c1")
    world.submit("c1", ("u1", 10, 2000))
    world.wait(60)
    world.capacity("c1", node("new", cpu=4000))
    world.wait(1)
    (stay,) = simulate_recording(await record(world), WhatIfChange()).runs
    assert (stay.node, stay.begin_ms // 1000) == ("new", 60)


@pytest.mark.parametrize("policy", ["most-replicas", "binpack"])
@pytest.mark.parametrize("model", MODELS)
def test_what_if_and_estimate_report_the_same_waits(model, policy):
    workload = generate_workload(
        model, WorkloadSize(clusters=2, nodes=1, pods=80), 1
    ).speed_up_arrivals(3)

    estimated = compute_workload_metrics(simulate_workload(workload, policy))
    simulated = compute_statistics(
        simulate_recording(convert_workload_to_recording(workload), WhatIfChange(policy=policy))
    )

    assert estimated.waits.max_s > 0
    assert simulated.waits == estimated.waits
    assert (simulated.ran, simulated.remote) == (estimated.ran, estimated.remote)


def test_what_if_and_estimate_start_each_pod_at_the_same_time_and_node():
    workload = generate_workload(
        "bursts", WorkloadSize(clusters=3, nodes=2, pods=200), 1
    ).speed_up_arrivals(2)
    estimate = simulate_workload(workload, DEFAULT_POLICY.score)
    outcome = simulate_recording(convert_workload_to_recording(workload), WhatIfChange())
    starts = {stay.uid: (stay.target, stay.node, stay.begin_ms) for stay in outcome.runs}
    assert starts == {
        run.pod.name: (run.target, run.node, run.begin_s * 1000) for run in estimate.runs
    }
    assert (
        compute_statistics(
            simulate_recording(
                speed_up_recording(convert_workload_to_recording(workload), 4), WhatIfChange()
            )
        ).waits.mean_s
        > compute_statistics(outcome).waits.mean_s
    )
