"""When will a waiting pod be placed? The scheduler plays on, with the lengths of earlier runs."""

import pytest

from mcs.decisions.reason_text import forecast_text
from mcs.events.forecasts import Forecast
from mcs.events.observations import NodeObserved
from mcs.planning.federation import Federation, settle
from mcs.planning.forecast import FEWEST, forecast
from mcs.planning.playback import arrive, unlimited_policy
from mcs.planning.workload import Cluster, Pod, shape
from mcs.projections.history import PastRuns, kind_of
from tests.forecasts import cases, held

NOW_S = 1_000_000
HELD_OUT = range(2000, 2005)
RARELY = [1] * FEWEST


def pod(name, cpu=1000):
    return Pod(name=name, source="a", arrival_s=0, duration_s=0, shape=shape({"cpu": cpu}))


def full(lengths_s, created_s=RARELY):
    """A node on which two pods run, a third one that needs all of it, and earlier runs."""
    nodes = (NodeObserved(name="n", allocatable={"cpu": 2000, "pods": 110}),)
    federation = Federation([Cluster(name="a", nodes=nodes)], unlimited_policy("most-replicas"))
    state = federation.state
    state.now_ns = NOW_S * 10**9
    arrive(federation, [pod("train-1"), pod("train-2"), pod("wide", 2000)], NOW_S)
    proxy = state.backlog.proxies["train-1"]
    state.history.kinds[kind_of(proxy)] = PastRuns(
        kind=kind_of(proxy),
        constraints=proxy.constraints,
        created_s=list(created_s),
        lengths_s=lengths_s,
    )
    settle(state)
    return state


def test_a_pod_waits_until_enough_others_have_ended():
    state = full([100, 100, 200, 200, 300])
    found = forecast(state, ["wide"])["wide"]
    assert found == Forecast(likely_s=300, within_s=600)
    assert forecast(state, ["wide"])["wide"] == found


def test_too_few_earlier_runs_say_nothing():
    assert forecast(full([100] * (FEWEST - 1)), ["wide"]) == {"wide": Forecast()}


def test_pods_that_come_meanwhile_take_room():
    often = range(NOW_S - 1000, NOW_S, 20)
    later = forecast(full([100] * len(often), often), ["wide"])["wide"]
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
def test_a_forecast_in_words(likely_s, within_s, text):
    assert forecast_text(Forecast(likely_s=likely_s, within_s=within_s)) == text


@pytest.mark.soak
def test_nine_in_ten_hold_on_workloads_that_were_not_used_to_tune_it():
    found = cases("steady", HELD_OUT, pods=700, most=5)
    made, share = held(found, "within_s")
    assert made == len(found) > 15
    assert 0.8 <= share <= 1
    assert 0.3 <= held(found, "likely_s")[1] <= 0.7


def test_a_pod_that_never_fits_spoils_no_other_forecast():
    state = full([100, 100, 200, 200, 300])
    alone = forecast(state, ["wide"])["wide"]
    arrive(Federation.of(state), [pod("huge", 9000)], NOW_S)
    found = forecast(state, ["wide", "huge"])
    assert found["huge"] == Forecast()
    assert found["wide"].likely_s == alone.likely_s
