"""A field with a default can be added to any hashed struct without invalidating stored logs."""

import json
import subprocess
import sys
from pathlib import Path
from typing import get_args

import msgspec
import pytest

from mcs.events import Decision, Observation
from mcs.projections.added_fields import mark_fields_always_hashed, omit_new_fields_at_default
from tests.projections.added_fields import EXPORTS

HASHED_PROJECTIONS = {
    "mcs.projections.compaction": 1,
    "mcs.projections.membership": 2,
    "mcs.projections.nodes": 2,
    "mcs.projections.objects": 2,
    "mcs.projections.placement": 1,
    "mcs.projections.prospective_nodes": 1,
    "mcs.projections.proxy": 2,
    "mcs.projections.state": 1,
}
"""The least number of hashed structs that the stored histories must exercise in each module."""


@pytest.fixture(scope="module")
def findings():
    output = subprocess.check_output(
        [sys.executable, "-m", "tests.projections.added_fields"], cwd=Path(__file__).parents[2]
    )
    return json.loads(output)


def test_stored_logs_pass_verification_after_a_field_is_added_to_every_struct(findings):
    assert findings["verdicts"] == dict.fromkeys(EXPORTS, "clean")


def test_a_new_struct_field_at_its_default_changes_no_recorded_digest(findings):
    assert set(findings["same_digests"].values()) == {True}


def test_a_new_struct_field_with_a_non_default_value_changes_the_digest(findings):
    assert [name for name, is_hashed in findings["is_hashed"].items() if not is_hashed] == []


def test_a_newly_added_struct_field_is_restored_from_a_snapshot(findings):
    assert [name for name, is_restored in findings["is_restored"].items() if not is_restored] == []


def test_the_stored_test_logs_cover_every_struct_that_enters_the_state_digest(findings):
    modules = [name.rpartition(".")[0] for name in findings["is_hashed"]]

    assert all(modules.count(name) >= count for name, count in HASHED_PROJECTIONS.items()), modules


def find_struct_types(annotation):
    if isinstance(annotation, type) and issubclass(annotation, msgspec.Struct):
        yield annotation
        children = [field.type for field in msgspec.structs.fields(annotation)]
    else:
        children = get_args(annotation)
    for child in children:
        yield from find_struct_types(child)


def test_encoding_an_event_omits_all_fields_that_have_their_default_value():
    """A default from a custom factory, or in an array-like struct, would change recorded bytes."""
    for cls in set(find_struct_types(Observation | Decision)):
        required = {field.name: "" for field in msgspec.structs.fields(cls) if field.required}

        encoded = msgspec.to_builtins(cls(**required))

        assert isinstance(encoded, dict), cls
        assert encoded.keys() - {cls.__struct_config__.tag_field} == required.keys(), cls


class Inner(msgspec.Struct, frozen=True):
    limit: int = 3600


@mark_fields_always_hashed("count")
class Outer(msgspec.Struct):
    name: str
    count: int = 0
    labels: dict[str, str] = {}
    inner: Inner = Inner()
    by_name: dict[str, list[Inner]] = {}


@pytest.mark.parametrize(
    ("fields", "hashed"),
    [
        ({}, {}),
        ({"labels": {}, "inner": Inner(int("3600"))}, {}),
        ({"labels": {"count": "0"}}, {"labels": {"count": "0"}}),
        ({"inner": Inner(1)}, {"inner": {"limit": 1}}),
        ({"by_name": {"a": [Inner(), Inner(1)]}}, {"by_name": {"a": [{}, {"limit": 1}]}}),
    ],
)
def test_the_digest_input_omits_a_field_only_if_it_was_added_later_and_has_its_default_value(
    fields, hashed
):
    outer = Outer("a", **fields)
    before = msgspec.json.encode(outer)

    assert msgspec.to_builtins(omit_new_fields_at_default(outer)) == {
        "name": "a",
        "count": 0,
        **hashed,
    }
    assert msgspec.json.encode(outer) == before


def test_the_digest_input_keeps_the_tag_and_the_stored_names_of_a_struct():
    class Renamed(msgspec.Struct, tag="r", tag_field="kind", rename="camel"):
        first_name: str
        max_count: int | None = None
        min_count: int | None = None

    hashed = omit_new_fields_at_default(Renamed("a", min_count=0))

    assert msgspec.to_builtins(hashed) == {"kind": "r", "firstName": "a", "minCount": 0}


def test_an_array_like_struct_cannot_be_hashed():
    class Row(msgspec.Struct, array_like=True):
        count: int = 0

    with pytest.raises(TypeError, match="Row is array-like"):
        omit_new_fields_at_default(Row())
