"""Tests that the `full_fleet` benchmark fills its fleet, and also works without a baseline."""

from bench.fleet_cycles import measure_cycles
from bench.fleet_generator import FleetSize, InMemoryFleet
from bench.full_fleet import SHORT_CASES, export_baseline, measure_baseline


def fill_fleet(backlog):
    fleet = InMemoryFleet(FleetSize(clusters=2, nodes=10, backlog=backlog))
    fleet.fill()
    return fleet


def test_a_filled_fleet_has_a_backlog_with_all_features():
    fleet = fill_fleet(300)

    pods = [pod for _, pod in fleet.agents.waiting.values()]
    assert len(pods) == fleet.scheduler.state.backlog.queue.count >= 270
    assert {pod.group.inferred for pod in pods if pod.group} == {False, True}
    assert {pod.priority for pod in pods} == {0, 100}
    assert any(pod.constraints.topology for pod in pods)
    assert len(fleet.scheduler.state.node_reservations) > 0


def test_two_measurements_of_a_fleet_cause_the_same_decisions():
    first, second = fill_fleet(20), fill_fleet(20)

    assert measure_cycles(first, 3).per_end_kb == measure_cycles(second, 3).per_end_kb > 0
    assert first.agents.running == second.agents.running


def test_a_missing_baseline_commit_is_reported(tmp_path, capsys):
    assert not export_baseline("no-such-commit", tmp_path)
    assert "commit no-such-commit is not available" in capsys.readouterr().err


def test_a_baseline_that_exceeds_its_time_limit_is_reported(tmp_path, capsys):
    assert measure_baseline(tmp_path, SHORT_CASES["basic"], limit_s=0) is None
    assert "the baseline did not finish" in capsys.readouterr().err
