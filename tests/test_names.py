"""Names that users and API servers see."""

import pytest

from mcs.errors import BadName
from mcs.names import (
    Keys,
    PodKey,
    format_delegate_name,
    format_placement_id,
    parse_cluster_name,
    split_placement_id,
)


@pytest.mark.parametrize("name", ["c1", "a", "0-0", "a" * 59])
def test_dns_labels_of_at_most_59_characters_are_valid_cluster_names(name):
    assert parse_cluster_name(name) == name


@pytest.mark.parametrize("name", ["", "_clock", "C1", "a.b", "-a", "a-", "a" * 60, "a\n", "é"])
def test_invalid_cluster_names_are_rejected(name):
    with pytest.raises(BadName, match="is not a valid cluster name"):
        parse_cluster_name(name)


def test_a_placement_id_splits_into_its_uid_and_attempt():
    assert split_placement_id(format_placement_id("8f-1.2", 3)) == ("8f-1.2", 3)


@pytest.mark.parametrize("text", ["", "u", "u.", ".1", "u.x", "u.-1", "u.²"])
def test_malformed_placement_ids_are_rejected(text):
    with pytest.raises(BadName):
        split_placement_id(text)


def test_a_delegates_name_contains_the_name_of_its_source_cluster():
    assert format_delegate_name("c1", PodKey("default", "step-1")) == "c1-default-step-1"


def test_delegate_names_with_a_hash_suffix_are_unique_and_at_most_253_characters_long():
    long = [format_delegate_name("c1", PodKey("default", "x" * 250 + end)) for end in ("a", "b")]
    salted = [
        format_delegate_name("c1", PodKey("default", "web-0"), salt=uid) for uid in ("u1", "u2")
    ]

    assert len(set(long)) == len(set(salted)) == 2
    assert {len(name) for name in long} == {253}
    assert all(name.startswith("c1-default-web-0-") for name in salted)


def test_the_domain_of_the_annotation_keys_is_configurable():
    assert Keys().elect_annotation == "multicluster.admiralty.io/elect"
    assert Keys("example.org").clustername_annotation == "example.org/clustername"
    assert Keys("example.org").is_mcs_key("example.org/x")
    assert not Keys("example.org").is_mcs_key("example.organic/x")


@pytest.mark.parametrize("attempt", ["01", "1" * 10, "9" * 5000, "\uff11", " 1", "+1", ""])
def test_a_placement_id_is_rejected_if_its_attempt_number_is_not_in_canonical_form(attempt):
    with pytest.raises(BadName):
        split_placement_id(f"u.{attempt}")
