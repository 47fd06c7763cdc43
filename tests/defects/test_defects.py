"""Each planted defect is caught by its recorded seed, as a violation of an expected invariant."""

import re

import pytest

from tests.defects.detection import caught, found
from tests.defects.table import DEFECTS
from tests.docs.pages import read_page
from tests.support.seeds import SEEDS

FOUND = found()


@pytest.mark.e2e
@pytest.mark.parametrize("name", DEFECTS)
def test_the_simulator_catches_each_planted_defect(name):
    assert caught(DEFECTS[name], FOUND[name].seed), f'find a new seed: make seeds DEFECT="{name}"'


def test_the_regular_simulator_tests_include_every_seed_that_catches_a_planted_defect():
    """`tests/seeds` runs all seeds up to its own number, without defects."""
    assert max(catch.seed - DEFECTS[name].first_seed for name, catch in FOUND.items()) < SEEDS - 1


def test_switching_off_a_planted_defect_restores_the_original_code():
    defect = DEFECTS["the pods of one cycle ignore each other's bookings"]
    function = defect.edits[0].function
    before = function.__code__
    with defect.switched_on():
        assert function.__code__ is not before
    assert function.__code__ is before


@pytest.mark.parametrize("name", DEFECTS)
def test_the_source_lines_that_planted_defects_edit_still_exist(name):
    """Each edit applies exactly once."""
    with DEFECTS[name].switched_on():
        pass


def test_every_invariant_has_a_planted_defect():
    assert len(DEFECTS) >= 20
    named = {invariant for defect in DEFECTS.values() for invariant in defect.caught_by}
    architecture = read_page("contributing/architecture.md")
    documented = set(re.findall(r"^- \*\*(I\d+)\*\*", architecture, re.MULTILINE))

    # The equality also fails if the page changes its format and no invariant is found.
    assert named == documented | {"crash", "determinism"}


def test_each_planted_defect_violates_one_of_the_invariants_listed_for_it():
    assert [name for name in DEFECTS if name not in FOUND] == []
    assert [n for n, c in FOUND.items() if c.invariant not in DEFECTS[n].caught_by] == []
