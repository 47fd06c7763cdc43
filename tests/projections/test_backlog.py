"""Each change of a proxy updates the queue, its group and the index of leaving proxies."""

import pytest

from mcs.events.decisions import PodPlaced
from mcs.events.groups import Group
from mcs.events.observations import DelegateGone, End
from mcs.projections.backlog import ProxyTable
from mcs.projections.ledger import Ledger
from mcs.projections.proxy import ProxyPhase, ProxyPresence, ReleaseState
from tests.log_builder import proxy

MEMBER = proxy("u1", group=Group(name="g", size=1))
NAMED = {"namespace": "default", "name": "pod-u1"}


def place(backlog):
    placed = PodPlaced(
        placement="u1.1",
        uid="u1",
        source="c1",
        target="c2",
        delegate="d",
        digest="d1",
        node="n1",
        **NAMED,
    )
    backlog._ledger.apply(placed, sequence=1)
    backlog.mark_placed("u1")


def lose_delegate(backlog):
    backlog._ledger.apply(DelegateGone(placement="u1.1", end=End.UNKNOWN, **NAMED))
    backlog.refresh_phase_and_indexes("u1", changed=False)


def after(*changes):
    backlog = ProxyTable(Ledger())
    backlog.observe("c1", MEMBER, 5)
    for change in changes:
        change(backlog)
    return backlog


def observe(backlog):
    backlog.observe("c1", MEMBER, 5)


def delete(backlog):
    backlog.mark_deleting("u1", 30)


def remove(backlog):
    backlog.mark_gone("u1")


def remove_cluster(backlog):
    backlog.remove_cluster("c1", 9)


def end(backlog):
    backlog.mark_ended("u1")


def release(backlog):
    backlog.release("u1")


def request_release(backlog):
    backlog.request_release("c1", "default", "pod-u1")


@pytest.mark.parametrize(
    ("changes", "queued", "leaving", "member"),
    [
        ((), True, False, True),
        ((place,), False, False, True),
        ((place, lose_delegate), True, False, True),
        ((end,), False, False, True),
        ((end, observe), False, False, True),
        ((delete,), False, True, False),
        ((delete, observe), False, True, False),
        ((request_release,), True, True, True),
        ((release,), False, False, True),
        ((release, request_release), False, False, True),
        ((place, remove), False, True, False),
        ((place, remove_cluster), False, True, False),
        ((place, remove_cluster, observe), False, True, False),
        ((place, end, remove_cluster, observe), False, True, True),
    ],
)
def test_each_change_to_a_proxy_updates_the_scheduling_queue_and_the_other_proxy_indexes(
    changes, queued, leaving, member
):
    backlog = after(*changes)

    assert (backlog.queue.count == 1, "u1" in backlog.leaving) == (queued, leaving)
    assert list(backlog.queue.groups) == ([("c1", "default", "g", 0)] if member else [])


@pytest.mark.parametrize(
    "changes",
    [(remove,), (remove_cluster,), (place, remove, lose_delegate), (place, lose_delegate, remove)],
)
def test_a_deleted_proxy_is_removed_from_the_state_once_it_has_no_active_placement(changes):
    backlog = after(*changes)

    assert (backlog.proxies, backlog._ledger.placements, backlog.leaving) == ({}, {}, {})


def test_the_creator_of_a_proxy_is_stored_in_the_state_but_does_not_affect_the_digest():
    backlog, unnamed = ProxyTable(Ledger()), ProxyTable(Ledger())
    backlog.observe("c1", proxy("u1", user="ann"), 5)
    unnamed.observe("c1", proxy("u1"), 5)
    assert backlog.digest() == unnamed.digest()  # as older schedulers compute it

    again = ProxyTable(Ledger())
    again.restore(backlog.dump(), 0)
    assert again.users == {"u1": "ann"}
    again.mark_gone("u1")
    assert again.users == {}


def test_a_proxy_is_not_placed_again_when_its_removed_cluster_rejoins():
    backlog = after(place, lose_delegate, remove_cluster, observe)
    known = backlog.proxies["u1"]

    assert (known.phase, known.presence) == (ProxyPhase.WAITING, ProxyPresence.RETURNED)
    assert not known.is_awaiting_placement


def test_requesting_the_release_of_a_released_proxy_changes_nothing():
    assert after(release, request_release).proxies["u1"].release is ReleaseState.DECIDED


def test_the_back_off_of_a_cluster_doubles_up_to_a_maximum():
    backlog, waits = after(), []
    for _ in range(4):
        backlog.back_off_from_cluster("u1", "c2", "QuotaExceeded", 10, 50)
        waits.append(backlog.proxies["u1"].backoff["c2"].wait_ms)

    assert waits == [10, 20, 40, 50]
    (line,) = backlog.queue.classes
    assert line.blocked == (("c2", "QuotaExceeded", 0),)
    backlog.queue.advance_time(50)
    (line,) = backlog.queue.classes
    assert line.blocked == ()


def test_the_work_for_expired_backoffs_does_not_double_with_each_cluster():
    backlog, count = ProxyTable(Ledger()), 12
    backlog.observe("c1", proxy(), 1)
    for number in range(1, count + 1):
        backlog.back_off_from_cluster("u1", f"c{number}", "failed", number, count)

    for now_ms in range(1, count + 1):
        backlog.queue.advance_time(now_ms)
        assert len(backlog.queue.get_equivalence_class("u1").key.blocked) == count - now_ms

    assert backlog.queue.changes.count <= 3 * count
