"""The replay checker and the journal detect violations in the log."""

import msgspec
import pytest

from mcs.decisions.cycle_frames import build_cycle_frames
from mcs.events import codec, subjects
from mcs.events.decisions import PodPlaced, SchedulerClaimed, SchedulerHeartbeat
from mcs.events.frames import ObservationFrame
from mcs.events.observations import (
    DelegateGone,
    End,
    NodeObserved,
    OperatorAction,
    Phase,
    ResyncStarted,
)
from mcs.ports import Stream
from mcs.projections.membership import FrameAdmission, Membership
from simulator.checkers import Violation
from tests.log_builder import delegate, deleted, node, pod, proxy
from tests.simulator.checkers.checked_world import CheckedWorld

DELEGATES = subjects.delegate_channel("c1")


def placed(world):
    """Write a log with one placement, and return its `PodPlaced` event."""
    world.join("c1", node(), proxies=(proxy(),))
    (event,) = [each for each in world.cycle() if isinstance(each, PodPlaced)]
    return event


def with_attempt(event, attempt, **fields):
    return msgspec.structs.replace(event, placement=f"{event.uid}.{attempt}", **fields)


def test_a_correct_log_violates_nothing():
    world = CheckedWorld()
    event = placed(world)
    world.observe("c1", DELEGATES, ResyncStarted(), delegate(event.placement, node="n1"))
    world.observe("c1", DELEGATES, delegate(event.placement, phase=Phase.SUCCEEDED))
    world.tick(times=3)
    world.mark()
    world.cycle()

    assert world.found(end=True) == []
    assert world.checkers.journal.checker.cycles >= 2
    assert world.checkers.journal.replayed.digest() == world.state.digest()


def test_i1_two_live_placements_are_detected():
    world = CheckedWorld()
    event = placed(world)
    world.decide(with_attempt(event, 2))

    assert any(text.startswith("I1: ") and "u1.2" in text for text in world.found())
    with pytest.raises(Violation) as raised:
        world.checkers.check()
    assert raised.value.invariant in {"I1", "I4"}


def test_i1_a_placement_decided_twice_is_detected():
    world = CheckedWorld()
    event = placed(world)
    world.observe("c1", DELEGATES, ResyncStarted(), delegate(event.placement, node="n1"))
    gone = DelegateGone(
        placement=event.placement, namespace="default", name="d", end=End.NEVER_CREATED
    )
    world.observe("c1", DELEGATES, gone)
    world.decide(event)

    assert any("I1: " in text and "was placed before" in text for text in world.found())
    assert not any("while" in text for text in world.found())


def test_i3_a_cycle_whose_state_digest_differs_from_the_replayed_state_is_detected():
    world = CheckedWorld()
    placed(world)
    world.state.backlog.proxies["u1"].attempts += 1
    world.state.backlog.refresh_phase_and_indexes("u1")
    world.mark()

    assert any(text.startswith("I3: ") and "state" in text for text in world.found())


def test_i4_a_broken_digest_chain_is_detected_and_stops_the_replay():
    world = CheckedWorld()
    placed(world)
    cycle = build_cycle_frames(world.state, 1, (SchedulerHeartbeat(),))
    frame = msgspec.structs.replace(cycle.frames[0], previous="0" * 32)
    world.broker.store([(cycle.messages[0][0], codec.encode(frame))])

    assert any(text.startswith("I4: ") and "chain" in text for text in world.found())
    assert world.checkers.journal.stopped


def test_i3_a_decision_frame_with_a_wrong_digest_of_the_observations_is_detected():
    world = CheckedWorld()
    placed(world)
    cycle = build_cycle_frames(world.state, 1, (SchedulerHeartbeat(),))
    frame = msgspec.structs.replace(cycle.frames[0], observations_digest="0" * 32)
    world.broker.store([(cycle.messages[0][0], codec.encode(frame))])

    assert any("I3: " in text and "other observations" in text for text in world.found())


def test_i4_a_cycle_that_differs_from_the_recomputed_one_is_detected():
    world = CheckedWorld()
    world.join("c1", node(), proxies=(proxy(),))
    world.mark()

    assert any(text.startswith("I4: ") and "pod.placed" in text for text in world.found())


def test_i4_a_missing_frame_of_a_cycle_is_detected():
    world = CheckedWorld()
    cycle = build_cycle_frames(world.state, 1, (SchedulerHeartbeat(),))
    frame = msgspec.structs.replace(cycle.frames[0], index=1, count=2)
    world.broker.store([(cycle.messages[0][0], codec.encode(frame))])

    assert any("I4: " in text and "frame 1 instead of 0" in text for text in world.found())


def test_i4_a_scheduler_that_skips_terms_when_it_takes_over_is_detected():
    world = CheckedWorld()
    cycle = build_cycle_frames(world.state, 7, (SchedulerClaimed(term=7, id="x"),))
    world.broker.store(cycle.messages)

    assert any("I4: " in text and "term 7 follows term 1" in text for text in world.found())


def test_i4_a_decision_of_an_old_term_is_detected():
    world = CheckedWorld()
    world.decide(SchedulerClaimed(term=2, id="x"))
    cycle = build_cycle_frames(world.state, 1, (SchedulerHeartbeat(),))
    world.broker.store(cycle.messages)

    assert any("I4: " in text and "has term 1, but 2 is active" in text for text in world.found())


def test_i5_a_reservation_on_a_full_node_is_detected():
    world = CheckedWorld()
    event = placed(world)
    world.observe("c1", subjects.PROXY, proxy("u2"))
    world.decide(msgspec.structs.replace(with_attempt(event, 1), uid="u2", placement="u2.1"))
    assert not any("I5" in text for text in world.found())
    world.observe("c1", subjects.CAPACITY, pod("other", "n1", 500))
    world.observe("c1", subjects.PROXY, proxy("u3"))
    world.decide(msgspec.structs.replace(with_attempt(event, 1), uid="u3", placement="u3.1"))

    assert any("I5: " in text and "1100 of 1000 cpu" in text for text in world.found())


def test_releasing_a_proxy_frees_its_reservation_but_not_the_capacity_of_a_bound_delegate():
    world = CheckedWorld()
    world.join("c1", node(), proxies=(proxy("u1"), proxy("u2")))
    world.cycle()
    world.delegates("c1", "c1", delegate("u2.1", node="n1"))
    for uid in ("u1", "u2"):
        named = {"namespace": "default", "name": f"pod-{uid}"}
        world.proxies("c1", deleted(uid))
        world.command(id=uid, verb=OperatorAction.RELEASE, cluster="c1", **named)
    world.cycle()
    world.found()

    plain = world.checkers.journal.checker.reference_state
    assert list(plain.charges) == ["u2.1"]
    assert plain.used(("c1", "n1")) == world.state.inventory.get_used("c1", "n1")


@pytest.mark.parametrize(("where", "why"), [("elsewhere", "never observed"), ("n2", "cordoned")])
def test_i5_a_reservation_on_an_unknown_or_cordoned_node_is_detected(where, why):
    world = CheckedWorld()
    event = placed(world)
    world.observe("c1", subjects.CAPACITY, node("n2", cordoned=True))
    world.decide(with_attempt(event, 2, node=where))

    assert any("I5: " in text and why in text for text in world.found())


def test_i6_a_frame_that_is_folded_twice_is_detected(monkeypatch):
    world = CheckedWorld()
    placed(world)
    honest = Membership.admit_frame

    def trusting(self, frame, sequence, digest, elapsed_ms):
        verdict = honest(self, frame, sequence, digest, elapsed_ms)
        return FrameAdmission.ACCEPTED if verdict is FrameAdmission.OLD else verdict

    monkeypatch.setattr(Membership, "admit_frame", trusting)
    _, subject, _, data = world.observations[-1]
    world.store(subject, data)
    world.mark()

    assert any("I6: " in text and "does not count" in text for text in world.found())


def test_i6_an_acknowledged_message_that_is_not_stored_is_detected():
    world = CheckedWorld()
    placed(world)
    last = world.broker.streams[Stream.OBSERVATIONS].last
    acknowledge = world.checkers.acknowledged
    acknowledge("scheduler-1", Stream.OBSERVATIONS, last + 1, [(subjects.TICKS, b"{}")])
    acknowledge("scheduler-1", Stream.OBSERVATIONS, last, [(subjects.TICKS, b"{}")])

    first, second = world.found()
    assert first.startswith("I6: ") and "but is not stored" in first
    assert second.startswith("I6: ") and "another message" in second


def test_i6_a_change_to_a_stored_message_is_detected():
    world = CheckedWorld()
    placed(world)
    stored = world.broker.streams[Stream.OBSERVATIONS].messages
    stored[1] = msgspec.structs.replace(stored[1], data=b"{}")

    assert any("I6: " in text and "has changed" in text for text in world.found(end=True))


def test_an_injected_message_loss_is_not_a_violation():
    world = CheckedWorld()
    placed(world)
    assert world.found() == []
    world.broker.lose_tail(Stream.OBSERVATIONS, 2)

    assert world.found(end=True) == []
    assert world.checkers.journal.damaged
    assert world.checkers.journal.stopped


def test_trimming_the_log_is_not_a_violation():
    world = CheckedWorld()
    placed(world)
    world.broker.trim(Stream.OBSERVATIONS, 3)

    assert world.found(end=True) == []


def test_i9_folding_a_frame_published_on_another_clusters_subject_is_a_violation(monkeypatch):
    world = CheckedWorld()
    placed(world)

    def credulous(subject, data):
        return msgspec.json.decode(data, type=ObservationFrame), ()

    monkeypatch.setattr("mcs.events.codec.decode_observation", credulous)
    number, previous = world.channels["c1", "capacity"]
    frame = ObservationFrame(
        cluster="c1",
        epoch=world.epochs["c1"],
        channel="capacity",
        number=number + 1,
        previous=previous,
        events=(ResyncStarted(), NodeObserved(name="x", allocatable={})),
    )
    world.store("mcs.obs.c2.capacity", codec.encode(frame))
    world.mark()

    assert any("I9: " in text and "counted as c1's" in text for text in world.found())
