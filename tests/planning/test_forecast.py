"""Tests of forecasts of when a waiting pod will be placed."""

import pytest

from mcs.decisions.reason_text import format_forecast
from mcs.events.forecasts import Forecast
from mcs.events.observations import NodeObserved
from mcs.planning.engine import create_empty_federation, decide_until_stable
from mcs.planning.estimate.workload_simulation import create_simulation_policy, submit_pods
from mcs.planning.forecast import MIN_PAST_RUNS, forecast
from mcs.planning.workload import ClusterDefinition, WorkloadPod, create_pod_shape
from mcs.projections.run_history import WorkloadPastRuns, get_workload_key
from tests.forecasts import collect_cases, measure_accuracy

NOW_S = 1_000_000
HELD_OUT_SEEDS = range(2000, 2005)
RARE_ARRIVALS = [1] * MIN_PAST_RUNS


def pod(name, cpu=1000):
    return WorkloadPod(
        name=name, source="a", arrival_s=0, duration_s=0, shape=create_pod_shape({"cpu": cpu})
    )


def create_full_state(lengths_s, created_s=RARE_ARRIVALS):
    """Create a state with two running pods, a waiting pod that needs their node, and past runs."""
    nodes = (NodeObserved(name="n", allocatable={"cpu": 2000, "pods": 110}),)
    state = create_empty_federation(
        [ClusterDefinition(name="a", nodes=nodes)], create_simulation_policy("most-replicas")
    )
    state.now_ns = NOW_S * 10**9
    submit_pods(state, [pod("train-1"), pod("train-2"), pod("wide", 2000)], NOW_S)
    proxy = state.backlog.proxies["train-1"]
    state.history.kinds[get_workload_key(proxy)] = WorkloadPastRuns(
        kind=get_workload_key(proxy),
        constraints=proxy.constraints,
        created_s=list(created_s),
        lengths_s=lengths_s,
    )
    decide_until_stable(state)
    return state


def test_the_forecast_wait_of_a_pod_is_the_time_until_enough_running_pods_finish():
    state = create_full_state([100, 100, 200, 200, 300])
    result = forecast(state, ["wide"])["wide"]
    assert result == Forecast(likely_s=300, within_s=600)
    assert forecast(state, ["wide"])["wide"] == result


def test_there_is_no_forecast_with_too_few_earlier_runs():
    assert forecast(create_full_state([100] * (MIN_PAST_RUNS - 1)), ["wide"]) == {
        "wide": Forecast()
    }


def test_the_forecast_wait_is_longer_if_more_pods_are_expected_to_arrive():
    often = range(NOW_S - 1000, NOW_S, 20)
    later = forecast(create_full_state([100] * len(often), often), ["wide"])["wide"]
    assert later.likely_s is None or later.likely_s > 100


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


@pytest.mark.soak
def test_forecasts_are_calibrated_on_held_out_workloads():
    result = collect_cases("steady", HELD_OUT_SEEDS, pods=700, most=5)
    made, share = measure_accuracy(result, "within_s")
    assert made == len(result) > 15
    assert 0.8 <= share <= 1
    assert 0.3 <= measure_accuracy(result, "likely_s")[1] <= 0.7


def test_a_pod_that_never_fits_does_not_change_other_forecasts():
    state = create_full_state([100, 100, 200, 200, 300])
    alone = forecast(state, ["wide"])["wide"]
    submit_pods(state, [pod("huge", 9000)], NOW_S)
    result = forecast(state, ["wide", "huge"])
    assert result["huge"] == Forecast()
    assert result["wide"].likely_s == alone.likely_s
