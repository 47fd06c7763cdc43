"""The checkers report differences between states, and incomplete or stale digests (I3)."""

import msgspec
import pytest

from mcs.events import subjects
from mcs.events.constraints import Constraints
from mcs.events.observations import ResyncStarted
from mcs.log.snapshot_format import encode_snapshot
from mcs.projections.backlog import ProxyTable
from mcs.projections.class_reasons import ClassReasons
from mcs.projections.equivalence import WaitingReasons
from mcs.projections.state import State
from simulator.checkers.checkers import CHECKS_PER_DIGEST_CHECK
from simulator.checkers.state_diff import copy_state, find_differences, find_digest_defects
from tests.log_builder import delegate, node, pod, proxy
from tests.simulator.checkers.checked_world import CheckedWorld


def populated_world():
    """Build a log whose state has an entry in every table."""
    world = CheckedWorld()
    world.join("c1", node(), pod("other", "n1", 100), proxies=(proxy(), proxy("u2", cpu=9000)))
    world.cycle()
    channel = subjects.delegate_channel("c1")
    world.observe("c1", channel, ResyncStarted(), delegate("u1.1", node="n1"))
    world.mark()
    assert world.found() == []
    return world


def test_a_copy_of_the_folded_state_equals_the_original():
    state = populated_world().state

    assert find_differences(copy_state(state), state) == []
    assert copy_state(state).digest() == state.digest()
    assert find_digest_defects(state) == []


@pytest.mark.parametrize(
    ("alter", "fragment"),
    [
        (lambda s: setattr(s.backlog.proxies["u1"], "attempts", 7), "proxies[u1].attempts is 1"),
        (lambda s: s.ledger.attention.update(x=None), "attention[x] is only in the second state"),
        (lambda s: s.inventory.placed.pop("u1.1"), "charges[u1.1] is only in the first state"),
        (lambda s: s.inventory.usage["c1"].add(0, {"cpu": 1}), "used[('c1', 'n1')][cpu]"),
        (lambda s: setattr(s, "claim", "?"), "state.claim is 'claim', not '?'"),
    ],
)
def test_i3_changing_the_folded_state_without_an_event_in_the_log_is_a_violation(alter, fragment):
    world = populated_world()
    world.checkers.compare_with_replay("scheduler-1", world.state)
    assert world.found() == []
    alter(world.state)
    world.checkers.compare_with_replay("scheduler-1", world.state)

    found = world.found()
    assert found
    assert all(text.startswith("I3: scheduler-1 after decision") for text in found)
    assert any(fragment in text for text in found)


def test_the_checker_verifies_a_scheduler_state_that_is_newer_than_the_replayed_state():
    world = populated_world()
    world.tick(times=2)
    world.checkers.compare_with_replay("scheduler-1", world.state)
    assert world.found() == []
    world.state.elapsed_ms += 1
    world.checkers.compare_with_replay("scheduler-1", world.state)

    assert any("elapsed_ms" in text for text in world.found())
    assert world.checkers.journal.replayed.observed.sequence < world.state.observed.sequence


def test_the_checker_skips_a_scheduler_state_that_is_older_than_the_replayed_state():
    world = populated_world()
    world.checkers.compare_with_replay("scheduler-2", State())

    assert world.found() == []


def test_i3_the_checker_detects_a_state_digest_that_omits_a_proxy_field(monkeypatch):
    def forgetful(self):
        return self._digest.compute(
            lambda uid: (p := self.proxies.get(uid)) and msgspec.structs.replace(p, attempts=0)
        )

    monkeypatch.setattr(ProxyTable, "digest", forgetful)
    state = populated_world().state

    assert "the digest does not cover attempts of proxies" in find_digest_defects(state)


def test_i3_the_checker_detects_a_state_digest_that_omits_an_attribute_of_the_state(monkeypatch):
    original = State.digest

    def forgetful(self):
        elapsed_ms, self.elapsed_ms = self.elapsed_ms, 0
        try:
            return original(self)
        finally:
            self.elapsed_ms = elapsed_ms

    monkeypatch.setattr(State, "digest", forgetful)

    assert find_digest_defects(populated_world().state) == [
        "the digest does not cover state.elapsed_ms"
    ]


def test_i3_the_checker_detects_an_outdated_cached_digest_of_the_placements():
    state = populated_world().state
    state.digest()
    state.ledger.placements["u1.1"].evicted = True

    assert find_digest_defects(state) == [
        "the cached digest of placements does not match its entries"
    ]


@pytest.mark.parametrize("field", WaitingReasons._fields)
def test_i3_the_checker_detects_a_digest_that_omits_part_of_a_class_deferral(monkeypatch, field):
    def forgetful(self):
        return self._digest.compute(lambda key: self.by_class[key]._replace(**{field: None}))

    monkeypatch.setattr(ClassReasons, "digest", forgetful)

    problems = find_digest_defects(populated_world().state)

    assert f"the digest does not cover {field} of class reasons" in problems


def test_i3_the_checker_detects_an_outdated_cached_digest_of_the_class_reasons():
    state = populated_world().state
    state.digest()
    class_id = state.backlog.proxies["u2"].deferred_class
    state.backlog.class_reasons.by_class[class_id] = WaitingReasons({})

    assert find_digest_defects(state) == [
        "the cached digest of class reasons does not match its entries"
    ]


def test_i3_large_constraints_count_as_covered_only_while_they_match_their_digest():
    large = Constraints(selector={f"label-{number}": "x" * 60 for number in range(40)})
    world = CheckedWorld()
    world.join("c1", node(), proxies=(proxy(constraints=large),))
    shared = world.state.backlog.proxies["u1"]
    assert shared.constraints_digest
    assert find_digest_defects(world.state) == []

    shared.constraints = Constraints()

    assert find_digest_defects(world.state) == [
        "the constraints of proxy u1 do not match their digest"
    ]


def test_i3_the_checker_periodically_looks_for_outdated_cached_digests():
    world = populated_world()
    world.checkers.journal.replayed.ledger.placements["u1.1"].evicted = True
    for _ in range(CHECKS_PER_DIGEST_CHECK - 2):
        assert world.found() == []

    assert any("I3: the cached digest of placements" in text for text in world.found())


def test_i3_wrong_or_corrupt_snapshot_is_a_violation():
    world = populated_world()
    good = encode_snapshot(world.state, {}, 0.0)
    world.state.backlog.proxies["u2"].attempts = 4
    world.state.backlog.refresh_phase_and_indexes("u2")
    bad = encode_snapshot(world.state, {}, 0.0)
    world.checkers.record_snapshot("scheduler-1", good)
    world.checkers.journal.replay_cycles()
    world.tick(times=2)
    world.checkers.journal.fold_observations_to(
        world.checkers.journal.replayed, len(world.observations)
    )
    assert world.found(end=True) == []
    world.checkers.record_snapshot("scheduler-2", bad)
    world.checkers.record_snapshot("scheduler-3", bad[:-9])

    differs, damaged = world.found(end=True)
    assert differs.startswith("I3: ") and "snapshot 1 of scheduler-2" in differs
    assert "proxies[u2].attempts is 0, not 4" in differs
    assert (
        damaged.startswith("I3: ")
        and "cannot resume the fold from snapshot 2 of scheduler-3" in damaged
    )


def test_i3_losing_the_waiting_pods_when_restoring_a_serialized_state_is_a_violation(monkeypatch):
    monkeypatch.setattr(ProxyTable, "restore", lambda *_: None)
    world = CheckedWorld()
    world.join("c1", node(), proxies=(proxy(),))
    world.cycle()
    for _ in range(8):
        world.mark()

    assert any("differs from a fold from a dump" in text for text in world.found(end=True))
