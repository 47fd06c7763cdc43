"""The figures of an outcome."""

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


def outcome(*stays, **fields):
    """Pods of 2 cores that arrive in c1 at once; one hour in two clusters."""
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


def test_shares_are_of_nodes_while_they_were_there():
    found = figures(outcome(A, B, waiting={"c": {"c1": Insufficient(resource="cpu")}}))
    assert found.used == {"cpu": 3 / 8}
    assert found.price == 2 * 0.5 + 1 * 3
    assert (found.ran, found.waiting, found.remote) == (2, 1, 1)
    assert [(each.nodes, each.unused) for each in found.clusters.values()] == [(2, 1), (1, 0)]
    assert found.waits.max_s == 1800


def test_what_ran_elsewhere_is_counted_by_cluster():
    other = Stay("b", "c1", "n2", HOUR_MS // 2 + 1000, HOUR_MS)
    found = difference(outcome(A, B), outcome(A, other, Stay("c", "c1", "n1", 0, 1)))
    assert (found.both, found.same, found.moved) == (2, 1, [("c2", "c1", 1)])
    assert found.waits_differ_s == 0.5


def test_the_time_line_has_what_ran_and_what_waited():
    """`a` runs all the time, `b` waits first and has to begin again, `c` is deleted unplaced."""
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
