"""The packed values of observed objects decode into typed fields."""

import pytest

from mcs.events.object_values import (
    ReportedPriorityClass,
    find_default_class_name,
    parse_allowed_sources,
    parse_priority_class,
)


@pytest.mark.parametrize(
    ("value", "fields"),
    [
        ("-5", {"priority": -5}),
        ("100;Never;default", {"priority": 100, "preempts": False, "is_default": True}),
        ("7;only=c1,c3", {"priority": 7, "only": frozenset({"c1", "c3"})}),
        ("7;except=c2", {"priority": 7, "refused": frozenset({"c2"})}),
        ("", {}),
        ("high;only=c1", {}),
        ("7;default;unknown", {"is_default": True}),
    ],
)
def test_a_priority_class_value_decodes_into_its_fields(value, fields):
    assert parse_priority_class(value) == ReportedPriorityClass(**fields)


@pytest.mark.parametrize(
    ("value", "is_open"),
    [("7", True), ("", True), ("7;only=", False), ("7;only=c1", True), ("7;except=c1", False)],
)
def test_a_cluster_may_use_a_priority_class_unless_the_list_of_allowed_sources_omits_it(
    value, is_open
):
    assert parse_priority_class(value).is_open_to("c1") is is_open


@pytest.mark.parametrize(
    ("value", "is_open"),
    [("", False), ("c1,c2;restricted", True), ("ALL", True), ("c11", False), (";c1", False)],
)
def test_a_namespace_is_open_only_to_the_listed_sources(value, is_open):
    assert parse_allowed_sources(value).is_open_to("c1") is is_open


def test_among_several_default_priority_classes_the_lowest_priority_wins():
    values = {"a": "9;default", "b": "5;default", "c": "1", "d": "malformed;default"}

    assert find_default_class_name({k: parse_priority_class(v) for k, v in values.items()}) == "b"
    assert find_default_class_name({}) is None
