"""Node usage reuses rows, lists its changes, and handles sums beyond 64 bits."""

import numpy as np
from hypothesis import given, settings
from hypothesis import strategies as st

from mcs.projections.hashing import hash_texts
from mcs.projections.node_usage import NodeNumberRegistry, NodeUsageTable, wrap_int64
from mcs.quantities import MAX_AMOUNT, PODS

AMOUNTS = st.sampled_from([0, 1, 100, MAX_AMOUNT - 1, MAX_AMOUNT])
REQUESTS = st.dictionaries(st.sampled_from(["cpu", "memory", PODS]), AMOUNTS)
CHARGES = st.lists(st.tuples(st.sampled_from("abc"), REQUESTS), max_size=12)


def loads():
    return NodeUsageTable("c1", NodeNumberRegistry())


def test_node_usage_wraps_around_when_it_exceeds_64_bits():
    assert [
        wrap_int64(each) for each in (MAX_AMOUNT, MAX_AMOUNT + 1, -MAX_AMOUNT - 2, 7 + (1 << 64))
    ] == [
        MAX_AMOUNT,
        -MAX_AMOUNT - 1,
        MAX_AMOUNT,
        7,
    ]


@settings(max_examples=50, deadline=None)
@given(CHARGES)
def test_node_usage_returns_to_zero_when_all_pods_are_removed(charges):
    subject = loads()
    for name, requests in charges:
        subject.add(subject.ensure_row(name), requests)
    for name, requests in charges:
        subject.subtract(subject.ensure_row(name), requests)

    assert subject.rows == {}
    assert not any(column.any() for column in subject.used.values())


@settings(max_examples=50, deadline=None)
@given(CHARGES)
def test_adding_pods_in_a_batch_gives_the_same_usage_as_adding_them_one_by_one(charges):
    single, many = loads(), loads()
    for name, requests in charges:
        single.add(single.ensure_row(name), requests)
    rows = np.array([many.ensure_row(name) for name, _ in charges], np.intp)
    many.add_requests_of_pods(rows, np.arange(len(charges)), [requests for _, requests in charges])

    assert [many.get_used(name) for name in "abc"] == [single.get_used(name) for name in "abc"]
    for name, requests in charges:
        many.subtract(many.ensure_row(name), requests)
    assert many.rows == {}


def test_the_node_usage_table_reuses_a_row_after_the_node_and_its_pods_are_gone():
    subject = loads()
    subject.set_node_exists("a", exists=True)
    row = subject.ensure_row("a")
    subject.add(row, {"cpu": 5})
    subject.set_node_exists("a", exists=False)
    assert subject.ensure_row("b") != row  # a charge is left

    subject.subtract(row, {"cpu": 5})
    assert subject.get_used("a") == {}
    assert subject.ensure_row("c") == row
    assert subject.get_used("c") == {}


def test_a_node_stays_in_the_node_usage_table_after_its_last_pod_is_removed():
    subject = loads()
    subject.set_node_exists("a", exists=True)
    row = subject.ensure_row("a")
    subject.add(row, {})
    subject.subtract(row, {})

    assert subject.rows == {"a": row}


def test_the_node_usage_table_counts_all_changes_but_lists_only_the_recent_changes():
    subject = loads()
    row, other = subject.ensure_row("a"), subject.ensure_row("b")
    subject.add(other, {})
    for number in range(1, 30_000):
        subject.mark_changed(row)
        assert subject.change_count == number + 1
    assert subject.since > 0
    assert len(subject.changes) < 15_000
    subject.add(other, {})

    assert subject.changes[-1] == other


def test_the_change_list_of_the_node_usage_table_stays_bounded_when_pods_are_added():
    subject = loads()
    row = subject.ensure_row("a")
    for number in range(1, 20_001):
        subject.add(row, {})
        assert subject.change_count == number  # listed once, also where older ones are dropped

    assert subject.since > 0
    assert subject.get_used("a") == {PODS: 20_000}


def test_the_node_usage_table_keeps_its_values_when_it_grows():
    subject = loads()
    for number in range(100):
        subject.add(subject.ensure_row(f"n{number}"), {"cpu": number})

    assert [subject.get_used(f"n{number}").get("cpu", 0) for number in range(100)] == list(
        range(100)
    )


def test_the_node_registry_updates_the_name_hash_when_a_new_node_reuses_an_index():
    places = NodeNumberRegistry()
    first, second = places.assign_number("c1/a", 0), places.assign_number("c1/b", 1)
    places.get_node_name_hashes()
    places.release(first)
    again = places.assign_number("c2/c", 7)
    assert again == first
    assert places.rows == [7, 1]

    assert (places.get_node_name_hashes()[[again, second]] == hash_texts(["c2/c", "c1/b"])).all()
