"""Checks have unique names, and name others that run before them."""

from mcs.install.checks.catalogue import CATALOGUE


def test_names_are_unique():
    names = [each.name for each in CATALOGUE]

    assert len(names) >= 30
    assert len(names) == len({*names})


def test_a_check_waits_only_for_earlier_ones():
    seen = set()
    for each in CATALOGUE:
        assert {*each.after} <= seen, each.name
        seen.add(each.name)
