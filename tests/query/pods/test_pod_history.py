"""The history of a pod: steps, times between them, stages and attempts."""

import pytest

from mcs.events.observations import DelegateGone, DelegateRejected, End, Phase
from mcs.query.pods.pod_history import PodStage
from tests.log_builder import delegate, node, proxy
from tests.query.pods.pod_histories import history
from tests.support.pod_lives import BORN_NS, NAMED, born, whole_life


def seconds(found):
    return {str(stage): round(each, 1) for stage, each in found.stages.items()}


def test_a_pods_history_covers_its_whole_life_cycle():
    found = history(whole_life())

    assert [str(step.stage) for step in found.steps] == [
        *("waiting", "waiting", "placing", "starting", "running", "ending", "ended"),
        *("ending", "ending", "ending", "ending", "over"),
    ]
    assert found.steps[0].line is None
    assert found.steps[0].time_ns == BORN_NS
    assert found.is_gone


def test_the_intervals_between_a_pods_events_add_up_to_its_lifetime():
    found = history(whole_life(), later_s=1000)

    assert [round(step.after_s, 1) for step in found.steps] == [
        *(0.0, 2.0, 1.0, 1.0, 3.0, 10.0, 0.0, 60.0, 0.0, 4.0, 0.0, 0.0)
    ]
    assert sum(step.after_s for step in found.steps) == pytest.approx(found.total_s)


def test_the_duration_of_each_stage_is_measured():
    assert seconds(history(whole_life())) == {
        "waiting": 3.0,
        "placing": 1.0,
        "starting": 3.0,
        "running": 10.0,
        "ending": 4.0,
        "ended": 60.0,
    }


def test_the_current_stage_of_an_unfinished_pod_is_measured_up_to_the_time_of_the_query():
    found = history(born(), later_s=100)

    assert not found.is_gone
    assert seconds(found) == {"waiting": 102.0}


def test_time_behind_a_scheduling_gate_does_not_count_as_waiting():
    world = born(proxy("u1", gates=("g",)))
    world.tick(5)
    world.proxies("c1", proxy("u1"))
    world.tick(1)
    world.cycle()

    assert seconds(history(world)) == {"gated": 5.0, "waiting": 3.0, "placing": 0.0}


def test_placement_attempts_are_numbered():
    world = born()
    world.join("c2", node("n1", cpu=900))
    world.cycle()
    refused = DelegateRejected(placement="u1.1", reason="Forbidden", message="quota", **NAMED)
    world.tick(2)
    world.delegates("c1", "c1", refused)
    world.tick(3)
    world.cycle()

    found = history(world)

    assert [(step.attempt, str(step.stage)) for step in found.steps[2:]] == [
        (1, "placing"),
        (1, "waiting"),
        (2, "placing"),
    ]
    assert found.attempts == 2
    assert seconds(found)["placing"] == 2.0
    assert seconds(found)["waiting"] == 5.0


def test_a_pods_history_returns_to_waiting_after_its_unstarted_delegate_is_withdrawn():
    world = born()
    world.join("c2", node("n1", cpu=500))
    world.cycle()
    world.delegates("c1", "c1", delegate("u1.1", problem="no room"))
    world.tick(5, 8)
    for name in ("c1", "c2"):
        world.heartbeat(name)
    (withdrawn, *_) = world.cycle()
    world.delegates("c1", "c1", delegate("u1.1", deleting=True))
    world.tick(1)
    world.delegates("c1", "c1", DelegateGone(placement="u1.1", end=End.DELETED, **NAMED))

    found = history(world)

    assert withdrawn.unstarted_only
    assert [str(step.stage) for step in found.steps[-3:]] == ["starting", "starting", "waiting"]


def test_a_pod_enters_the_ending_stage_when_its_running_delegate_disappears():
    world = born()
    world.cycle()
    world.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))
    world.delegates("c1", "c1", DelegateGone(placement="u1.1", **NAMED))

    assert history(world).steps[-1].stage is PodStage.ENDING


def test_pods_with_the_same_name_have_separate_histories():
    world = whole_life()
    world.proxies("c1", proxy("u2", name="pod-u1", created="2026-01-01T00:01:20Z"))

    first, second = history(world, "u1"), history(world, "u2")

    assert first.is_gone
    assert [step.line.sequence for step in second.steps if step.line] == [len(world.observations)]


def test_a_pods_history_reports_clock_skew_if_the_api_server_clock_is_ahead():
    found = history(born(later_s=-30))

    assert found.skew_s == pytest.approx(30, abs=0.1)
    assert found.steps[1].after_s == 0.0


@pytest.mark.parametrize("created", ["", "yesterday"])
def test_without_a_creation_time_a_history_begins_with_the_first_observation(created):
    found = history(born(proxy("u1", created=created)))

    assert len(found.steps) == 1
    assert found.steps[0].line is not None
