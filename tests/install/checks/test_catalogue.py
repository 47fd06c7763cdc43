"""Tests that check names are unique and that prerequisites come first."""

from mcs.install.checks.catalogue import ALL_CHECKS


def test_check_names_are_unique():
    names = [each.name for each in ALL_CHECKS]

    assert len(names) >= 30
    assert len(names) == len({*names})


def test_a_check_depends_only_on_earlier_checks():
    seen = set()
    for each in ALL_CHECKS:
        assert {*each.after} <= seen, each.name
        seen.add(each.name)
