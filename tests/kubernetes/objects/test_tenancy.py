"""Tests of how the `storage` of a TenancyPolicy becomes a source's rule."""

import msgspec
import pytest

from mcs.events.tenancy import ReportedSourceRule, parse_source_rule
from mcs.kubernetes.objects.tenancy import SourceRule, TenancyPolicy, resolve_source_rules


def resolve(**sources):
    return resolve_source_rules(msgspec.convert({"spec": {"sources": sources}}, TenancyPolicy))


@pytest.mark.parametrize(
    ("fields", "limit"), [({}, None), ({"limit": "1Ti"}, 2**40), ({"limit": 0}, 0)]
)
def test_an_entry_with_only_storage_changes_nothing_else(fields, limit):
    rules = resolve(a={"storage": {"classes": ["fast", "*"], **fields}})
    expected = ReportedSourceRule(storage_classes=("fast", "*"), storage_limit=limit)
    assert rules == {"a": SourceRule(expected)}


def test_storage_comes_from_all_unless_the_entry_has_its_own():
    rules = resolve(ALL={"storage": {"classes": ["*"]}}, a={}, b={"storage": {"classes": []}})
    assert [rules[source].reported.storage_classes for source in "ab"] == [("*",), ()]


def test_an_entry_without_storage_is_reported_without_the_storage_fields():
    assert b"storage" not in msgspec.json.encode(resolve(a={"limits": {"cpu": 1}})["a"].reported)


def test_an_invalid_limit_allows_no_storage():
    rule = resolve(a={"storage": {"classes": ["*"], "limit": "much"}})["a"].reported
    assert "much" in rule.problem
    assert rule.storage_classes == ()


def test_a_huge_limit_does_not_make_the_reported_rule_unreadable():
    rule = resolve(a={"storage": {"classes": ["*"], "limit": "999Ei"}})["a"].reported
    assert parse_source_rule(msgspec.json.encode(rule).decode()) == rule
