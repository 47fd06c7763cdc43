"""A cycle reads only the claims and namespaces that have changed, however many pods wait."""

import pytest

from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.parking.changes import ChangeTracker
from mcs.events.volumes import ClaimState
from mcs.projections import changes
from tests.decisions.volume_world import VolumeWorld
from tests.support.volume_reports import claim, guest


def count_hints_after_one_change(pods):
    world, read = VolumeWorld(0, 0), []
    for number in range(pods):
        world.capacity("c1", claim(f"data-{number}"))
        world.mount(f"pod-{number}", f"data-{number}")
    world.settle()
    follow_hints = ChangeTracker._follow_hints

    def record(tracker, evaluator):
        evaluator.read_hint = lambda hint: read.append(hint) or Evaluator.read_hint(evaluator, hint)
        follow_hints(tracker, evaluator)
        del evaluator.read_hint

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(ChangeTracker, "_follow_hints", record)
        world.store_in("c2", "data-0")
        world.settle()
    return len(set(read))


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
