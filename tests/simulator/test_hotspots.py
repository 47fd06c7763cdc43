"""Hotspots move the items of a plan closer together in time."""

from random import Random

from simulator.hotspots import Hotspots
from simulator.plan import Kill, Pause

FAULT_PHASE_S = 30.0


def gathered(seed, items):
    return Hotspots(Random(seed), FAULT_PHASE_S).gather(items)


def test_faults_stay_within_the_fault_phase_when_they_are_grouped_around_points_in_time():
    items = [Pause(at_s=28.4, process=f"p{number}", for_s=10.0) for number in range(50)]
    for seed in range(50):
        found = gathered(seed, items)
        assert [item.process for item in found] == [item.process for item in items]
        assert all(4 <= item.at_s <= FAULT_PHASE_S * 0.95 for item in found)
        assert all(0 < item.for_s <= 10.0 for item in found)


def test_most_faults_are_moved_close_to_a_few_points_in_time():
    items = [Kill(at_s=1.0, process="p", calls=3, down_s=5.0) for _ in range(200)]
    moved = [item for item in gathered(7, items) if item.at_s != 1.0]
    seconds = {int(item.at_s) for item in moved}

    assert 110 < len(moved) < 170
    assert len(seconds) < 20
    assert 30 < sum(item.down_s < 5.0 for item in moved) < 120
    assert all(item.calls == 3 for item in moved)
