"""A cycle's budget, for single decisions and for groups."""

import msgspec
import pytest

from mcs.decisions.cycle_budget import CycleBudget
from mcs.events.decisions import Policy
from tests.decisions.placements import placed

SIZE = len(msgspec.json.encode(placed())) + 1


def test_the_cycle_budget_accepts_the_first_decision_even_if_it_exceeds_the_size_limit():
    budget = CycleBudget(Policy(cycle_bytes=10))

    assert budget.try_add_decision(placed())
    assert not budget.try_add_decision(placed())
    assert budget.accepted_decisions == (placed(),)


@pytest.mark.parametrize(("room", "fits"), [(3 * SIZE, True), (3 * SIZE - 1, False)])
def test_the_cycle_budget_accepts_either_all_decisions_for_a_gang_or_none_of_them(room, fits):
    budget = CycleBudget(Policy(cycle_bytes=room))
    budget.try_add_decision(placed())

    assert budget.try_add_all_decisions([placed()] * 2) == fits
    assert len(budget.accepted_decisions) == (3 if fits else 1)
    assert budget.try_add_decision(placed()) == (not fits)


def test_decisions_for_a_gang_count_toward_the_size_limit_of_a_cycle():
    budget = CycleBudget(Policy(cycle_bytes=3 * SIZE))

    assert budget.try_add_all_decisions([placed()] * 2)
    assert budget.try_add_decision(placed())
    assert not budget.try_add_decision(placed())


def test_a_gang_counts_as_one_frame_per_target_toward_the_frame_limit_of_a_cycle():
    gang = [msgspec.structs.replace(placed(), target=f"c{number}") for number in range(3)]

    assert not CycleBudget(Policy(cycle_frames=2)).try_add_all_decisions(gang)
    assert CycleBudget(Policy(cycle_frames=3)).try_add_all_decisions(gang)


def test_the_cycle_budget_reports_whether_decisions_would_fit_in_an_empty_cycle():
    budget = CycleBudget(Policy(cycle_bytes=3 * SIZE))
    budget.try_add_decision(placed())

    assert not budget.try_add_all_decisions([placed()] * 3)
    assert budget.fits_empty_cycle([placed()] * 3)
    assert not budget.fits_empty_cycle([placed()] * 4)
    assert budget.accepted_decisions == (placed(),)
