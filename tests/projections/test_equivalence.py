"""Equivalence classes know the last reasons of each of their pods."""

from hypothesis import given, settings
from hypothesis import strategies as st

from mcs.events.constraints import Constraints
from mcs.events.decisions import GroupExceedsCycleBudget, Insufficient
from mcs.projections.equivalence import EquivalenceClass, EquivalenceKey, WaitingReasons
from tests.log_builder import excluded

FIRST = WaitingReasons({"c1": Insufficient(resource="cpu"), "c2": excluded("cluster-lost")})
OTHER = WaitingReasons({"c1": Insufficient(resource="memory")})
GROUP = WaitingReasons({}, GroupExceedsCycleBudget())
REASONS = st.sampled_from([None, FIRST, OTHER, GROUP])


def line():
    kind = EquivalenceKey("c1", "default", "", b"shape")
    return EquivalenceClass(kind, {"cpu": 1}, Constraints())


def order(uid, priority=0, created="2026"):
    return -priority, created, uid


@settings(max_examples=60, deadline=None)
@given(st.lists(st.tuples(st.sampled_from("abcdef"), REASONS), max_size=20), REASONS.filter(bool))
def test_pods_whose_waiting_reasons_changed_or_were_never_recorded_are_listed_as_stale(
    changes, reasons
):
    subject, latest = line(), {}
    for uid, reason in changes:
        if uid in latest:
            subject.remove(order(uid), latest[uid])
        latest[uid] = reason
        subject.add(order(uid), reason)

    assert subject.list_pods_with_stale_reasons(reasons) == sorted(
        uid for uid, reason in latest.items() if reason != reasons
    )
    assert list(subject.orders) == sorted(order(uid) for uid in latest)


def test_a_pod_whose_waiting_reasons_are_unchanged_is_not_listed_as_stale():
    subject = line()
    subject.add(order("a"), None)
    assert subject.list_pods_with_stale_reasons(FIRST) == ["a"]
    subject.remove(order("a"), None)
    subject.add(order("a"), FIRST)

    assert subject.list_pods_with_stale_reasons(FIRST) == []
    assert subject.list_pods_with_stale_reasons(OTHER) == ["a"]


def test_waiting_reasons_are_equal_regardless_of_the_order_of_clusters():
    subject = line()
    subject.add(order("a"), WaitingReasons(dict(reversed(FIRST.reasons.items()))))

    assert subject.list_pods_with_stale_reasons(FIRST) == []


def test_pods_with_equal_waiting_reasons_share_one_object():
    subject = line()
    first = subject.add(order("a"), WaitingReasons(dict(FIRST.reasons)))
    second = subject.add(order("b"), WaitingReasons(dict(FIRST.reasons)))

    assert first is second
    assert subject.add(order("c"), None) is None


def test_pods_are_ordered_by_priority_and_then_by_age():
    subject = line()
    each = [order("a"), order("b", created="2025"), order("c", priority=5), order("0", priority=5)]
    for one in each:
        subject.add(one, None)

    assert [uid for *_, uid in subject.orders] == ["0", "c", "b", "a"]
