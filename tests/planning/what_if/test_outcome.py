"""Tests of the statistics, comparison and timeline of what-if outcomes."""

from mcs.events.decisions import Insufficient
from mcs.planning.what_if.outcome import (
    Demand,
    Outcome,
    Stay,
    Supply,
    difference,
    figures,
    time_line,
)
from tests.log_builder import node

HOUR_MS = 3_600_000


def outcome(*stays, **fields) -> Outcome:
    """Build a one-hour outcome in two clusters, with three 2-core pods that arrive in c1 at 0."""
    supply = [
        Supply("c1", node("n1", cpu=4000, labels={"price": "0.5"}), 0, HOUR_MS),
        Supply("c1", node("n2", cpu=4000, labels={"price": "cheap"}), HOUR_MS // 2, HOUR_MS),
        Supply("c2", node("n1", cpu=2000, labels={"price": "3"}), 0, HOUR_MS),
    ]
    pod = Demand(source="c1", requests={"cpu": 2000}, arrived_ms=0, length_ms=None)
    return Outcome(
        length_ms=HOUR_MS,
        demand=dict.fromkeys("abc", pod),
        supply=supply,
        stays=list(stays),
        waiting=fields.get("waiting", {}),
    )


A = Stay("a", "c1", "n1", 0, HOUR_MS)
B = Stay("b", "c2", "n1", HOUR_MS // 2, HOUR_MS)


def test_utilization_counts_a_node_only_while_it_existed():
    found = figures(outcome(A, B, waiting={"c": {"c1": Insufficient(resource="cpu")}}))
    assert found.used == {"cpu": 3 / 8}
    assert found.price == 2 * 0.5 + 1 * 3
    assert (found.ran, found.waiting, found.remote) == (2, 1, 1)
    assert [(each.nodes, each.unused) for each in found.clusters.values()] == [(2, 1), (1, 0)]
    assert found.waits.max_s == 1800


def test_moved_pods_are_counted_by_old_and_new_cluster():
    other = Stay("b", "c1", "n2", HOUR_MS // 2 + 1000, HOUR_MS)
    found = difference(outcome(A, B), outcome(A, other, Stay("c", "c1", "n1", 0, 1)))
    assert (found.both, found.same, found.moved) == (2, 1, [("c2", "c1", 1)])
    assert found.waits_differ_s == 0.5


def test_the_timeline_counts_running_and_waiting_pods():
    """Pod `a` always runs, `b` waits and later restarts, and `c` is deleted while waiting."""
    quarter = HOUR_MS // 4
    stays = (
        A,
        Stay("b", "c2", "n1", quarter, 2 * quarter),
        Stay("b", "c1", "n2", 3 * quarter, HOUR_MS),
    )
    line = time_line(outcome(*stays), {"c": quarter}, begin_ms=1000)
    assert [(each.time_ms - 1000, each.waiting, each.running) for each in line] == [
        (0, 2, {"c1": 1}),
        (quarter, 0, {"c1": 1, "c2": 1}),
        (2 * quarter, 1, {"c1": 1}),
        (3 * quarter, 0, {"c1": 2}),
        (HOUR_MS, 0, {}),
    ]
