"""Tests of forecasts of when a waiting pod will be placed."""

import zlib
from dataclasses import replace

import msgspec
import pytest

from bench.forecasts import collect_waiting_jobs
from mcs.decisions.queue.selection import create_queue
from mcs.events import subjects
from mcs.events.forecasts import Forecast, NoForecastCause
from mcs.events.groups import Group
from mcs.events.observations import PodObserved
from mcs.lifecycle.reason_text import format_forecast
from mcs.planning.engine import fold_simulated_observations
from mcs.planning.estimate.autoscaler import AutoscalerSettings
from mcs.planning.estimate.synthetic import WorkloadSize, generate_workload
from mcs.planning.estimate.workload_simulation import WorkloadSimulation, simulate_workload
from mcs.planning.forecast import QUEUE_HEAD, forecast, forecast_if_federation_is_small
from mcs.planning.futures.durations import MIN_PAST_RUNS
from mcs.planning.futures.state_copy import StateCopier
from mcs.planning.workload import WorkloadPod
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.query.status.model import MAX_WAITING
from mcs.scheduler.forecaster import MAX_FORECAST_PODS
from tests import log_builder
from tests.planning.sample_workloads import cluster, gang, node, pod, workload
from tests.support.observed_objects import rule

NODE_CPU = 4000
NOW_S = 14_100
"""A time at which the 21st of the runs from `repeat` has run for 100 of its 600 seconds."""
TWO_NODES = [cluster("c1", node("n1"), node("n2"))]


def repeat(create_pods, count=21, every_s=700):
    """Return the pods of several runs, given a function of the number and time of a run."""
    return [each for run in range(count) for each in create_pods(run, run * every_s)]


def train_gang(run, at):
    return gang(f"train-{run}", 2, at=at, lasts=600, cpu=NODE_CPU)


def train_pair(run, at):
    return [replace(each, group="") for each in train_gang(run, at)]


def whole_node_pod(name="asked", **options):
    return pod(name, **{"at": NOW_S, "cpu": NODE_CPU, **options})


def simulate_until_now(*pods, clusters=TWO_NODES):
    """Return the scheduler's state at the arrival of the last pod."""
    made = workload(*pods, clusters=clusters)
    simulation = WorkloadSimulation(made, "binpack", AutoscalerSettings())
    simulation.run(until=made.pods[-1].arrival_s)
    return simulation.state


def forecast_pod(*pods, uid="asked", clusters=TWO_NODES):
    return forecast(simulate_until_now(*pods, clusters=clusters), [uid])[uid]


def add_unmanaged_pod(state, cpu=NODE_CPU):
    """Replace the running pods with a pod that mcs does not manage on each node."""
    for placement_id in list(state.inventory.placed):
        state.inventory.free_allocation(placement_id)
    pods = [
        PodObserved(uid=name, namespace="other", name=name, node=name, requests={"cpu": cpu})
        for name in ("n1", "n2")
    ]
    fold_simulated_observations(state, "c1", subjects.CAPACITY, *pods)


@pytest.mark.parametrize("create_pods", [train_pair, train_gang])
def test_a_pod_starts_when_the_running_pods_finish(create_pods):
    result = forecast_pod(*repeat(create_pods), whole_node_pod())
    assert result == Forecast(likely_s=500, within_s=500)


def test_a_pod_starts_when_a_running_inferred_group_finishes(monkeypatch):
    to_observation = WorkloadPod.to_observation

    def infer_group(self, *args, **options):
        group = Group(name=self.group, size=1, inferred=True) if self.group else None
        return msgspec.structs.replace(to_observation(self, *args, **options), group=group)

    monkeypatch.setattr(WorkloadPod, "to_observation", infer_group)
    result = forecast_pod(*repeat(train_gang), whole_node_pod())
    assert result == Forecast(likely_s=500, within_s=500)


def test_every_member_of_a_waiting_gang_gets_the_time_at_which_the_whole_gang_fits():
    members = gang("asked", 2, at=NOW_S, cpu=NODE_CPU)
    result = forecast(simulate_until_now(*repeat(train_gang), *members), ["asked-0", "asked-1"])
    assert result["asked-0"] == result["asked-1"] == Forecast(likely_s=500, within_s=500)


def test_a_pod_also_waits_for_the_gang_ahead_of_it():
    ahead = gang("train-21", 2, at=NOW_S - 1, lasts=600, cpu=NODE_CPU)
    assert forecast_pod(*repeat(train_gang), *ahead, whole_node_pod()).likely_s == 1100


def test_a_member_beyond_the_size_of_its_gang_starts_when_the_first_members_finish():
    members = [replace(each, group_size=2) for each in gang("train-20", 3, at=14_000, cpu=NODE_CPU)]
    members = [replace(each, duration_s=600) for each in members]
    result = forecast_pod(*repeat(train_gang, 20), *members, pod(at=NOW_S), uid="train-20-2")
    assert result == Forecast(likely_s=500, within_s=500)


def test_the_members_of_a_running_gang_end_together():
    def create_gang(run, at):
        return gang(f"train-{run}", 8, at=at, lasts=600 if run % 4 else 200, cpu=1000)

    # If each member had its own duration, one of the eight would nearly always end after 200 s.
    result = forecast_pod(*repeat(create_gang), pod("asked", at=NOW_S))
    assert result.likely_s == 500


def test_future_gangs_start_only_if_all_members_fit():
    def create_gang(run, at):
        return gang(f"urgent-{run}", 2, at=at, lasts=690, cpu=NODE_CPU, priority=1)

    # A service now occupies one node. Single urgent pods would keep the other node busy.
    service = whole_node_pod("web-7d9f8b6c5d-x7k2p", at=13_995, lasts=10**6)
    blocker = whole_node_pod("blocker", at=13_995, lasts=690)
    result = forecast_pod(*repeat(create_gang, 20), service, blocker, whole_node_pod())
    assert result == Forecast(likely_s=585, within_s=585)


def test_a_workload_without_history_gets_the_durations_of_other_workloads():
    new = gang("first-time", 2, at=14_000, lasts=600, cpu=NODE_CPU)
    result = forecast_pod(*repeat(train_gang, 20), *new, whole_node_pod())
    assert result == Forecast(likely_s=500, within_s=500)


def test_a_pod_that_has_outlived_all_known_runs_is_expected_to_run_for_a_similar_time_again():
    stuck = gang("train-20", 2, at=14_000, lasts=10**6, cpu=NODE_CPU)
    result = forecast_pod(*repeat(train_gang, 20), *stuck, whole_node_pod(at=24_000))
    assert 3000 < result.likely_s < 30_000
    assert result.likely_s < result.within_s


@pytest.mark.parametrize("past_runs", [0, 20])
def test_a_deadline_limits_the_duration_of_a_running_pod(past_runs):
    limited = [replace(each, deadline_s=300) for each in train_gang(20, 14_000)]
    result = forecast_pod(*repeat(train_gang, past_runs), *limited, whole_node_pod())
    assert result == Forecast(likely_s=200, within_s=200)


def test_a_pod_that_is_being_deleted_ends_within_its_grace_period():
    state = simulate_until_now(*repeat(train_pair), whole_node_pod())
    state.backlog.mark_deleting("train-20-0", 45)
    assert forecast(state, ["asked"])["asked"] == Forecast(likely_s=45, within_s=45)


def test_there_is_no_forecast_with_too_few_earlier_runs():
    # The last of these gangs is still running.
    pods = repeat(train_gang, MIN_PAST_RUNS)
    assert forecast_pod(*pods, whole_node_pod(at=pods[-1].arrival_s + 1)) == Forecast()


@pytest.mark.parametrize(
    "pods",
    [
        [whole_node_pod("asked-0", cpu=NODE_CPU + 1)],
        [whole_node_pod("asked-0", selector={"zone": ("nowhere",)})],
        gang("asked", 3, at=NOW_S, cpu=NODE_CPU),
        gang("asked", 3, at=NOW_S)[:2],
    ],
    ids=["large pod", "no matching node", "large gang", "incomplete gang"],
)
def test_a_pod_that_can_never_start_gets_no_time_and_does_not_affect_others(pods):
    state = simulate_until_now(*repeat(train_gang), *pods, whole_node_pod("other"))
    assert forecast(state, ["asked-0", "other"]) == {
        "asked-0": Forecast(cause=NoForecastCause.CANNOT_START),
        "other": Forecast(likely_s=500, within_s=500),
    }


def test_the_pods_of_a_deployment_do_not_get_the_durations_of_jobs():
    services = [
        whole_node_pod(f"web-7d9f8b6c5d-x7k2{letter}", at=14_000, lasts=10**6) for letter in "pq"
    ]
    result = forecast_pod(*repeat(train_gang, 20), *services, whole_node_pod())
    assert result == Forecast(cause=NoForecastCause.UNPREDICTABLE_PODS)


def test_a_pod_behind_unmanaged_pods_gets_no_time_if_its_workload_has_never_waited():
    state = simulate_until_now(*repeat(train_gang), whole_node_pod())
    add_unmanaged_pod(state)
    result = forecast(state, ["asked"])["asked"]
    assert result == Forecast(cause=NoForecastCause.UNPREDICTABLE_PODS)


def test_a_pod_behind_unmanaged_pods_gets_the_past_waits_of_its_workload():
    waited = repeat(lambda run, at: [whole_node_pod(f"asked-{run}", at=at + 100)])
    state = simulate_until_now(*repeat(train_gang), *waited)
    add_unmanaged_pod(state)
    state.now_ns += 100 * 10**9
    assert forecast(state, ["asked-20"])["asked-20"] == Forecast(likely_s=400, within_s=400)


def test_future_pods_with_a_higher_priority_can_keep_a_pod_from_starting():
    def create_urgent(run, at):
        return [whole_node_pod(f"urgent-{run}", at=at, lasts=600, priority=1)]

    result = forecast_pod(*repeat(create_urgent, 60, every_s=240), whole_node_pod())
    assert result == Forecast(cause=NoForecastCause.TOO_FAR_AHEAD)


def test_a_large_pod_gets_the_time_at_which_its_reservation_has_emptied_a_node():
    # The small pods overlap, so the node is never empty by chance.
    small = repeat(lambda run, at: [pod(f"small-{run}", at=at, lasts=600)], 90, every_s=200)
    made = workload(*small, whole_node_pod(), clusters=[cluster()])
    (run,) = (run for run in simulate_workload(made, "binpack").runs if run.pod.name == "asked")
    earlier = [each for each in small if each.arrival_s < NOW_S]
    result = forecast_pod(*earlier, whole_node_pod(), clusters=[cluster()])
    assert result.likely_s == pytest.approx(run.waited_s, rel=0.1)


def test_a_pod_behind_a_long_queue_of_short_pods_gets_the_time_that_the_queue_takes():
    past = repeat(lambda run, at: [whole_node_pod(f"short-{run}", at=at, lasts=60)], 20)
    queue = [whole_node_pod(f"short-{n}", at=NOW_S - 1, lasts=60) for n in range(20, 320)]
    result = forecast_pod(*past, *queue, whole_node_pod())
    assert result.likely_s == pytest.approx(300 * 60 / 2, rel=0.15)


def test_a_pod_that_waits_for_the_limit_of_its_source_starts_when_a_pod_finishes():
    clusters = [cluster("c1", node(cpu=0)), cluster("c2", node("n1"), node("n2"))]
    state = simulate_until_now(*repeat(train_pair), whole_node_pod(), clusters=clusters)
    limit = rule("ALL", limits={"cpu": 2 * NODE_CPU})
    fold_simulated_observations(state, "c2", subjects.CAPACITY, node("free"), limit)
    assert forecast(state, ["asked"])["asked"].likely_s == 500


def test_a_forecast_is_reproducible_and_does_not_modify_the_state():
    pods = repeat(lambda run, at: gang(f"train-{run}", 2, at=at, lasts=600 - run, cpu=NODE_CPU))
    state = simulate_until_now(*pods, whole_node_pod())
    before = serialize_state(state)
    assert forecast(state, ["asked"]) == forecast(state, ["asked"])
    assert serialize_state(state) == before


@pytest.mark.parametrize(
    ("likely_s", "within_s", "text"),
    [
        (None, None, ""),
        (4, 11, "starts in about 10 s, within 20 s in nine of ten cases"),
        (2950, 7200, "starts in about 50 min, within 2 h in nine of ten cases"),
        (100_000, None, "starts in about 28 h, or much later"),
        (200_000, 200_000, "starts in about 3 days, within 3 days in nine of ten cases"),
    ],
)
def test_a_forecast_is_formatted_with_rounded_times(likely_s, within_s, text):
    assert format_forecast(Forecast(likely_s=likely_s, within_s=within_s)) == text


@pytest.mark.parametrize("cause", NoForecastCause)
def test_a_missing_forecast_is_explained(cause):
    assert "start" in format_forecast(Forecast(cause=cause))


def test_a_forecast_does_not_depend_on_which_other_pods_are_requested():
    workload = generate_workload("steady", WorkloadSize(clusters=1, nodes=1, pods=90), 1)
    states = (
        deserialize_state(zlib.decompress(job.snapshot))
        for job in collect_waiting_jobs(workload.speed_up_arrivals(2))
    )
    state = next(each for each in states if each.backlog.queue.count > 2)
    uids = create_queue(state).list_uids(MAX_FORECAST_PODS)

    together = forecast(state, uids, draws=3)

    assert together[uids[0]].likely_s
    for uid in uids[0], uids[-1]:
        assert forecast(state, [uid], draws=3) == {uid: together[uid]}
    assert QUEUE_HEAD == MAX_FORECAST_PODS == MAX_WAITING


def add_small_nodes(state, count):
    nodes = (log_builder.node(f"small-{number}", cpu=1) for number in range(count))
    fold_simulated_observations(state, "c1", subjects.CAPACITY, *nodes)


def add_unrelated_pods(state, count):
    add_small_nodes(state, 1)
    pods = log_builder.pods(*((f"other-{number}", "small-0", 1) for number in range(count)))
    fold_simulated_observations(state, "c1", subjects.CAPACITY, pods)


@pytest.mark.parametrize(
    ("grow", "count"), [(add_small_nodes, 10_001), (add_unrelated_pods, 100_001)]
)
def test_a_federation_can_be_too_large_although_it_has_few_elected_pods(grow, count):
    state = simulate_until_now(*repeat(train_pair), whole_node_pod())
    assert forecast_if_federation_is_small(state, ["asked"])

    grow(state, count)

    assert forecast_if_federation_is_small(state, ["asked"]) == {}


@pytest.mark.parametrize("grow", [add_small_nodes, add_unrelated_pods])
def test_a_state_that_is_expensive_to_copy_gets_fewer_simulations(grow, monkeypatch):
    create_copy, copies = StateCopier.create_copy, []

    def record_copy(copier):
        copies.append(create_copy(copier))
        return copies[-1]

    def count_simulations():
        copies.clear()
        assert forecast(state, ["asked"])["asked"] == Forecast(likely_s=500, within_s=500)
        return len(copies)

    monkeypatch.setattr(StateCopier, "create_copy", record_copy)
    monkeypatch.setattr("mcs.planning.forecast._WORK_BUDGET", 500)
    state = simulate_until_now(*repeat(train_pair), whole_node_pod())
    usual_count = count_simulations()

    grow(state, 2000)

    assert count_simulations() < usual_count
