"""A cycle reads only the claims, namespaces and replicas that have changed."""

import pytest

from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.parking.changes import ChangeTracker
from mcs.events.constraints import Constraints, TopologyRule
from mcs.events.volumes import ClaimState
from mcs.projections import changes
from tests.decisions.volume_world import VolumeWorld
from tests.support.shared_fleet import SharedFleet, build_nodes
from tests.support.volume_reports import claim, guest


def count_hints_until_settled(world):
    read, follow_hints = [], ChangeTracker._follow_hints

    def record(tracker, evaluator):
        evaluator.read_hint = lambda hint: read.append(hint) or Evaluator.read_hint(evaluator, hint)
        follow_hints(tracker, evaluator)
        del evaluator.read_hint

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ChangeTracker, "_follow_hints", record)
        world.settle()
    return len(set(read))


def count_hints_after_one_change(pods):
    world = VolumeWorld(0, 0)
    for number in range(pods):
        world.capacity("c1", claim(f"data-{number}"))
        world.mount(f"pod-{number}", f"data-{number}")
    world.settle()
    world.store_in("c2", "data-0")
    return count_hints_until_settled(world)


def count_hints_of_spread_workloads(workloads):
    fleet = SharedFleet(*build_nodes(1, 1))
    for number in range(workloads):
        rule = TopologyRule(kind="spread", key="zone", selector=f"app-{number}")
        fleet.submit("a/x", cores=2, constraints=Constraints(topology=(rule,)))
    fleet.settle()
    return count_hints_until_settled(fleet)


def test_the_work_of_an_idle_cycle_does_not_grow_with_the_waiting_spread_workloads():
    assert count_hints_of_spread_workloads(30) == count_hints_of_spread_workloads(3) > 0


def test_the_work_for_one_changed_claim_does_not_grow_with_the_backlog():
    assert count_hints_after_one_change(30) == count_hints_after_one_change(3) > 0


@pytest.mark.parametrize("later_changes", [0, 50])
def test_a_guest_claim_wakes_its_pod_even_if_the_change_is_no_longer_retained(
    later_changes, monkeypatch
):
    monkeypatch.setattr(changes, "_RETAINED_CHANGES", 10)
    world = VolumeWorld(0, 5)
    world.capacity("c1", claim("data", ClaimState.REMOTE, "c2"))
    world.mount("a")
    assert world.place() == {}

    world.capacity("c2", guest("data"), *(guest(f"other-{n}") for n in range(later_changes)))

    assert world.place() == {"a": "c2"}
