"""Tests for comparing past forecasts with the actual waits."""

import json

import pytest

from mcs import cli
from mcs.events.forecasts import Forecast
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold
from mcs.planning.forecast_review import (
    ForecastAccuracyTracker,
    ForecastHitCount,
    ForecastWithActualWait,
    score_forecasts,
)
from mcs.projections.state import State
from tests.log_builder import node
from tests.planning.histories import RunningPodsWorld
from tests.stored_log import StoredLog, exported


@pytest.fixture(scope="module")
def world():
    """Run one-minute pods on a node that fits one pod, so that every third pod has to wait."""
    made = RunningPodsWorld()
    made.join("c1", node("n1", cpu=1000))
    for number in range(36):
        made.submit("c1", (str(number), 60, 1000))
        made.wait(90 if number % 3 == 1 else 40 if number % 3 == 0 else 80)
    return made


async def test_each_forecast_is_paired_with_the_actual_wait(world):
    reviewer = ForecastAccuracyTracker(every_s=0)
    log, state = StoredLog.of(world), State(reviewer)
    await fold(log, state, await StreamPositions.from_log(log))
    reviews = reviewer.collect_reviews(state)
    assert len(reviews) > 6
    assert all(each.placed and 19 < each.waited_s < 61 for each in reviews)
    known = [each for each in reviews if each.forecast.likely_s is not None]
    assert score_forecasts(reviews, "within_s") == ForecastHitCount(held=len(known), of=len(known))


def test_a_forecast_counts_as_wrong_once_the_pod_has_waited_longer_than_predicted():
    def review(waited_s, *, placed):
        made = Forecast(likely_s=60)
        pod = {"source": "c1", "namespace": "default", "name": "p", "made_ns": 0}
        return ForecastWithActualWait(**pod, forecast=made, waited_s=waited_s, placed=placed)

    cases = [(50, True), (70, True), (50, False), (70, False)]
    found = [review(waited_s, placed=placed) for waited_s, placed in cases]
    assert [each.was_placed_within(60) for each in found] == [True, False, None, False]
    assert score_forecasts(found, "likely_s") == ForecastHitCount(held=1, of=3)
    assert score_forecasts(found, "within_s") == ForecastHitCount(held=0, of=0)


def test_status_prints_the_accuracy_of_forecasts(world, tmp_path, capsys):
    log = exported(world, tmp_path / "log")
    for options in ([], ["--json"]):
        with pytest.raises(SystemExit) as end:
            cli.main(["status", "--forecasts", "--log", log, *options])
        assert not end.value.code
        text = capsys.readouterr().out
        if options:
            found = json.loads(text)
            assert found["within"]["held"] == found["within"]["of"] > 3
            assert found["forecasts"][-1]["forecast"]["likely_s"] > 0
        else:
            assert "90% bound: " in text and "(100%)" in text
