"""An unchanged log passes verification; a log with one changed frame fails it."""

import asyncio

import msgspec
import pytest
from hypothesis import assume, given, settings
from hypothesis import strategies as st

from mcs.events import codec
from mcs.events.checkpoints import Checkpoint
from mcs.events.event import LogPosition
from mcs.events.frames import digest
from mcs.events.observations import OperatorAction, Phase
from mcs.log.snapshot_format import encode_snapshot
from mcs.ports import StoredMessage, Stream
from mcs.projections.state import RULES
from mcs.query.audit.findings import CheckpointComparison, LogDifferenceKind
from mcs.query.audit.verify import load_earliest_snapshot, verify_streams
from mcs.testing.snapshots import MemorySnapshots
from tests.log_builder import World, delegate, deleted, node, proxy
from tests.stored_log import StoredLog

STREAMS = st.sampled_from(list(Stream))


def verified(log, **options):
    return asyncio.run(verify_streams(log, now_s=0, **options))


def step(world):
    """Run one cycle like a scheduler, which appends a frame even if there is nothing to decide."""
    if not world.cycle():
        world.mark()


def eventful():
    """A small world in which most kinds of events happen."""
    world = World()
    world.join("c1", node("n1", cpu=500))
    world.join("c2", node("n1", cpu=1000))
    world.proxies("c1", proxy("u1"), proxy("u2"), proxy("u3", cpu=5000))
    step(world)
    world.delegates("c2", "c1", delegate("u1.1", node="n1"))
    step(world)
    for _ in range(3):
        world.tick(1)
        world.heartbeat("c1", decision=world.state.decided)
        world.heartbeat("c2")
    world.proxies("c1", deleted("u1"))
    step(world)
    world.delegates("c2", "c1", delegate("u2.1", node="n1", phase=Phase.RUNNING))
    world.command(id="o1", verb=OperatorAction.CORDON, cluster="c2")
    step(world)
    world.tick()
    return world


WORLD = eventful()
LOG = StoredLog.of(WORLD)
CHECKPOINT = Checkpoint(decided=WORLD.state.decided, observed=WORLD.state.observed)


@st.composite
def worlds(draw):
    """A federation of a few clusters with random events."""
    world = World()
    names = ["c1", "c2", "c3"][: draw(st.integers(1, 3))]
    for name in names:
        world.join(name, node("n1", cpu=draw(st.sampled_from([100, 500, 2000]))))
    uids = 0
    for _ in range(draw(st.integers(0, 12))):
        name = draw(st.sampled_from(names))
        match draw(st.sampled_from(["proxy", "cycle", "mark", "tick", "beat", "delete", "join"])):
            case "proxy":
                uids += 1
                world.proxies(name, proxy(f"u{uids}", cpu=draw(st.sampled_from([100, 700]))))
            case "cycle":
                world.cycle()
            case "mark":
                step(world)
            case "tick":
                world.tick(draw(st.integers(1, 60)))
            case "beat":
                world.heartbeat(name, decision=world.state.decided)
            case "delete" if uids:
                world.proxies(name, deleted(f"u{draw(st.integers(1, uids))}"))
            case "join":
                world.join(name, node("n1"), id=f"join-{len(world.observations)}")
    return world


@settings(max_examples=60, deadline=None)
@given(worlds())
def test_an_unchanged_log_passes_verification(world):
    checkpoint = Checkpoint(decided=world.state.decided, observed=world.state.observed)

    found = verified(StoredLog.of(world), expected=checkpoint)

    assert found.has_no_differences and found.is_fully_verified, found.differences
    assert found.checkpoint_check is CheckpointComparison.AGREES
    assert found.checkpoint == checkpoint
    assert found.counts.decision_frames == len(world.decisions)
    assert found.counts.observations == len(world.observations)
    assert found.counts.derived + found.counts.claims == found.counts.cycles


def renumbered(messages):
    return [
        msgspec.structs.replace(stored, sequence=number)
        for number, stored in enumerate(messages, 1)
    ]


def leaves(value, path=()):
    if isinstance(value, dict):
        for key in value:
            yield from leaves(value[key], (*path, key))
    elif isinstance(value, list):
        for number, each in enumerate(value):
            yield from leaves(each, (*path, number))
    else:
        yield path


def with_leaf_changed(data, draw):
    """Return the frame with one value replaced by another value of the same JSON type."""
    tree = msgspec.json.decode(data)
    path = draw(st.sampled_from(list(leaves(tree))))
    inner = tree
    for step in path[:-1]:
        inner = inner[step]
    match inner[path[-1]]:
        case bool(value):
            changed = not value
        case int(value):
            changed = value + draw(st.sampled_from([-1, 1, 1000]))
        case str(value):
            changed = value + "x" if not value or draw(st.booleans()) else value[1:]
        case _:
            changed = "x"
    inner[path[-1]] = changed
    return msgspec.json.encode(tree)


def with_byte_changed(data, draw):
    """The frame with one byte changed, which stays valid JSON."""
    position = draw(st.integers(0, len(data) - 1))
    byte = draw(st.sampled_from(b"0123456789abcdefzZ-."))
    changed = data[:position] + bytes([byte]) + data[position + 1 :]
    try:
        msgspec.json.decode(changed)
    except msgspec.DecodeError:
        assume(False)
    return changed


@st.composite
def tamperings(draw):
    """A good log with one change, and a description of the change."""
    log, stream = LOG.copy(), draw(STREAMS)
    messages = log.streams[stream]
    number = draw(st.integers(0, len(messages) - 1))
    stored = messages[number]
    kinds = ["remove", "dig", "leaf", "byte", "swap", "insert", "double", "cut", "move", "redate"]
    kind = draw(st.sampled_from(kinds))
    match kind:
        case "remove":
            del messages[number]
            messages[:] = renumbered(messages)
        case "dig":
            assume(number > 0)  # trimming the head of OBSERVATIONS is legal
            del messages[number]
        case "leaf":
            changed = with_leaf_changed(stored.data, draw)
            messages[number] = msgspec.structs.replace(stored, data=changed)
        case "byte":
            changed = with_byte_changed(stored.data, draw)
            messages[number] = msgspec.structs.replace(stored, data=changed)
        case "swap":
            other = draw(st.integers(0, len(messages) - 1))
            messages[number], messages[other] = messages[other], stored
            messages[:] = renumbered(messages)
        case "insert":
            source = LOG.streams[stream][draw(st.integers(0, len(messages) - 1))]
            foreign = msgspec.structs.replace(source, data=with_leaf_changed(source.data, draw))
            messages.insert(number, foreign)
            messages[:] = renumbered(messages)
        case "double":
            messages.insert(number, stored)
            messages[:] = renumbered(messages)
        case "cut":
            del messages[number:]
        case "move":
            subject = draw(st.sampled_from([each.subject for each in messages]))
            messages[number] = msgspec.structs.replace(stored, subject=subject)
        case "redate":
            assume(stream is Stream.OBSERVATIONS)  # a decision's time does not affect the state
            later = stored.time_ns + draw(st.sampled_from([-1, 1, 10**9]))
            messages[number] = msgspec.structs.replace(stored, time_ns=later)
    # Whatever is added after the expected checkpoint may be genuine.
    ends = {name: len(LOG.streams[name]) for name in Stream}
    grown = log.streams[Stream.OBSERVATIONS][: ends[Stream.OBSERVATIONS]]
    assume((grown, log.streams[Stream.DECISIONS]) != tuple(LOG.streams.values()))
    return kind, stream, number, log


@settings(max_examples=400, deadline=None)
@given(tamperings())
def test_a_changed_log_fails_verification(tampering):
    _, _, _, log = tampering

    found = verified(log, expected=CHECKPOINT)

    assert not found.has_no_differences
    first = found.differences[0]
    assert first.message


@settings(max_examples=200, deadline=None)
@given(tamperings())
def test_tampering_before_the_last_cycle_is_detected_without_a_checkpoint(tampering):
    kind, stream, number, log = tampering
    last = len(WORLD.decisions) - 1
    known = WORLD.decisions[-1][3].based_on
    if stream is Stream.OBSERVATIONS:
        assume(log.streams[stream][:known] != LOG.streams[stream][:known])
    else:
        assume(kind != "cut" and (number < last or kind not in {"remove", "dig"}))

    assert not verified(log).has_no_differences


def changed_decision(position, **fields):
    """The good log with changed fields in one decision frame."""
    log = LOG.copy()
    messages = log.streams[Stream.DECISIONS]
    stored = messages[position]
    frame, _ = codec.decode_decision(stored.subject, stored.data)
    data = codec.encode(msgspec.structs.replace(frame, **fields))
    messages[position] = msgspec.structs.replace(stored, data=data)
    return log


def first(log, **options):
    return verified(log, **options).differences[0]


def test_a_missing_frame_is_reported():
    log = LOG.copy()
    del log.streams[Stream.DECISIONS][2]

    found = first(log)

    assert (found.flaw, found.sequence) == (LogDifferenceKind.MISSING, 3)
    assert found.message == "DECISIONS 3 is missing: the next message is 4"


def test_a_missing_observation_is_reported():
    log = LOG.copy()
    del log.streams[Stream.OBSERVATIONS][4]

    found = first(log)

    assert (found.flaw, found.stream, found.sequence) == (
        LogDifferenceKind.MISSING,
        Stream.OBSERVATIONS,
        5,
    )


def test_an_unreadable_decision_is_reported():
    log = LOG.copy()
    messages = log.streams[Stream.DECISIONS]
    messages[1] = msgspec.structs.replace(messages[1], data=b"{}")

    found = first(log)

    assert (found.flaw, found.sequence) == (LogDifferenceKind.UNREADABLE, 2)
    assert "cannot be read" in found.message


def test_a_wrong_digest_of_the_previous_frame_is_reported_with_the_expected_digest():
    found = first(changed_decision(2, previous="0" * 32))

    assert (found.flaw, found.sequence) == (LogDifferenceKind.CHAIN, 3)
    assert found.expected == LOG.streams[Stream.DECISIONS][2].data
    assert b'"previous":"0000' in found.found


def test_a_wrong_reference_to_the_previous_frame_on_a_nats_subject_fails_verification():
    position = next(
        number
        for number, (_, _, _, frame) in enumerate(WORLD.decisions)
        if frame.previous_on_subject.sequence
    )

    found = first(
        changed_decision(position, previous_on_subject=msgspec.structs.replace(CHECKPOINT.decided))
    )

    assert found.flaw is LogDifferenceKind.SUBJECT
    assert "on mcs.dec." in found.message


@pytest.mark.parametrize("fields", [{"cycle": 9}, {"term": 2}, {"term": 0}, {"count": 0}])
def test_a_cycle_out_of_order_is_reported(fields):
    found = first(changed_decision(3, **fields))

    assert found.flaw is LogDifferenceKind.CYCLE


def test_a_cycle_based_on_fewer_observations_than_the_previous_cycle_is_reported():
    found = first(changed_decision(5, based_on=1))

    assert (found.flaw, found.sequence) == (LogDifferenceKind.BASED_ON, 6)
    assert "previous cycle was already based on" in found.message


def test_a_cycle_based_on_missing_observations_is_reported():
    log = LOG.copy()
    del log.streams[Stream.OBSERVATIONS][20:]

    found = first(log)

    assert found.flaw is LogDifferenceKind.BASED_ON
    assert "OBSERVATIONS ends at 20: its end is missing" in found.message


def test_a_modified_observation_is_detected_by_the_digest_in_the_next_cycle():
    log = LOG.copy()
    messages = log.streams[Stream.OBSERVATIONS]
    position = next(n for n, each in enumerate(messages) if b'"u2"' in each.data)
    data = messages[position].data.replace(b'"u2"', b'"u9"', 1)
    messages[position] = msgspec.structs.replace(messages[position], data=data)

    found = first(log)

    assert (found.flaw, found.stream) == (LogDifferenceKind.OBSERVED, Stream.DECISIONS)
    assert found.since < position + 1 <= found.until


def test_a_wrong_state_digest_and_a_wrong_decision_are_reported_as_distinct_problems():
    position = 3

    state = first(changed_decision(position, state_digest="0" * 32))
    decision = first(changed_decision(position, events=WORLD.decisions[1][3].events))

    assert state.flaw is LogDifferenceKind.STATE
    assert "differs from the replayed state" in state.message
    assert decision.flaw is LogDifferenceKind.DECISION
    assert decision.expected == LOG.streams[Stream.DECISIONS][position].data


def test_verification_detects_an_incomplete_last_cycle_without_needing_a_checkpoint():
    frames = [frame for _, _, _, frame in WORLD.decisions]
    position = next(number for number, frame in enumerate(frames) if frame.count > 1)
    log = LOG.copy()
    del log.streams[Stream.DECISIONS][position + 1 :]

    found = first(log)

    assert found.flaw is LogDifferenceKind.INCOMPLETE
    assert "has 1 of its 2 frames" in found.message


def test_verifying_against_a_checkpoint_detects_the_loss_of_the_newest_messages():
    log = LOG.copy()
    del log.streams[Stream.DECISIONS][-1]

    # No observation names the lost decision, so the log alone shows no loss.
    assert verified(log).has_no_differences
    found = verified(log, expected=CHECKPOINT)
    assert found.checkpoint_check is CheckpointComparison.DIFFERS
    assert found.differences[0].flaw is LogDifferenceKind.CHECKPOINT
    assert (
        "ends at 5, before the expected checkpoint at 6: its end is missing"
        in found.differences[0].message
    )


def test_agent_heartbeats_reveal_that_the_newest_decisions_were_lost():
    world = eventful()
    world.heartbeat("c1", decision=world.state.decided)
    log = StoredLog.of(world)
    del log.streams[Stream.DECISIONS][-1]

    found = first(log)

    assert (found.flaw, found.sequence) == (LogDifferenceKind.LOST, len(world.decisions))
    assert "DECISIONS lost its end" in found.message


def test_verification_reports_a_checkpoint_as_not_reached_if_an_earlier_message_is_missing():
    log = LOG.copy()
    del log.streams[Stream.DECISIONS][2]

    found = verified(log, expected=CHECKPOINT)

    assert found.checkpoint_check is CheckpointComparison.NOT_REACHED


def test_a_checkpoint_still_matches_if_only_later_messages_are_damaged():
    _, subject, data, _ = WORLD.decisions[0]
    early = Checkpoint(decided=LogPosition(sequence=1, digest=digest(subject, data)))

    found = verified(changed_decision(3, cycle=9), expected=early)

    assert found.checkpoint_check is CheckpointComparison.AGREES


def test_a_cycle_does_not_count_as_verified_if_one_of_its_frames_was_modified():
    frames = [frame for _, _, _, frame in WORLD.decisions]
    position = next(number for number, frame in enumerate(frames) if frame.index == 1)

    found = verified(changed_decision(position, events=()))

    assert found.differences[0].cycle == frames[position].cycle
    assert found.cycle == frames[position].cycle - 1


def test_the_checkpoint_of_another_log_does_not_match():
    other = msgspec.structs.replace(CHECKPOINT.observed, digest="0" * 32)

    found = verified(LOG, expected=msgspec.structs.replace(CHECKPOINT, observed=other))

    assert found.checkpoint_check is CheckpointComparison.DIFFERS
    assert found.differences[0].flaw is LogDifferenceKind.CHECKPOINT


def test_a_checkpoint_still_matches_after_the_log_has_grown():
    world = eventful()
    checkpoint = Checkpoint(decided=world.state.decided, observed=world.state.observed)
    world.tick()
    step(world)

    found = verified(StoredLog.of(world), expected=checkpoint)

    assert found.has_no_differences
    assert found.checkpoint_check is CheckpointComparison.AGREES


def test_duplicate_frames_and_gaps_in_a_channel_do_not_fail_verification():
    world = eventful()
    heartbeats = [message for message in world.observations if b"heartbeat" in message[3]]
    world.store(heartbeats[-1][1], heartbeats[-1][3])
    world.observe("c2", "capacity", node("n2"), number=40)
    world.resync("c2", "capacity", node("n1"))
    world.store("mcs.obs.c1.proxy", b"garbage")
    step(world)

    found = verified(StoredLog.of(world))

    assert found.has_no_differences, found.differences
    assert (found.counts.retried, found.counts.gaps) == (1, 1)
    assert sum(found.counts.skipped.values()) == 1


def test_an_observation_frame_that_no_agent_wrote_fails_verification():
    world = eventful()
    heartbeats = [message for message in world.observations if b"heartbeat" in message[3]]
    _, subject, _, data = heartbeats[-1]
    world.store(subject, data.replace(b'"events"', b'"at":"then","events"'))
    step(world)

    found = verified(StoredLog.of(world))

    assert [each.flaw for each in found.differences] == [LogDifferenceKind.FOREIGN]
    assert "which another frame had" in found.differences[0].message
    assert found.counts.decision_frames == len(world.decisions)


def other_rules(world):
    """The world's log, continued by a scheduler with newer rules."""
    from mcs.decisions.cycle_frames import build_cycle_frames
    from mcs.events.decisions import (
        Policy,
        PolicyActivated,
        ProxyReleased,
        SchedulerClaimed,
        SchedulerHeartbeat,
        TerminationCause,
    )

    claim = SchedulerClaimed(term=2, id="newer")
    activation = PolicyActivated(rules=99, schema=1, version="9", policy=Policy())
    release = ProxyReleased(
        uid="u3",
        source="c1",
        namespace="default",
        name="pod-u3",
        reason=TerminationCause.PROXY_DELETED,
    )
    for events in (claim, activation), (SchedulerHeartbeat(),), (release,):
        world.tick()
        cycle = build_cycle_frames(world.state, 2, events)
        for number, (frame, (subject, written)) in enumerate(
            zip(cycle.frames, cycle.messages, strict=True), cycle.after + 1
        ):
            data = written.replace(frame.state_digest.encode(), b"f" * 32)  # by other rules
            world.decisions.append((number, subject, data, frame))
            world.state.fold_decision_frame(number, subject, data, frame)
    return world


def test_cycles_decided_under_a_newer_rules_version_are_counted_separately():
    found = verified(StoredLog.of(other_rules(eventful())))

    assert found.has_no_differences, found.differences
    assert not found.is_fully_verified
    assert found.counts.other_rules == {99: 3}


def test_the_digest_chain_is_verified_for_cycles_of_a_newer_rules_version():
    log = StoredLog.of(other_rules(eventful()))
    messages = log.streams[Stream.DECISIONS]
    messages[-2] = msgspec.structs.replace(messages[-2], data=messages[-2].data + b" ")

    assert first(log).flaw is LogDifferenceKind.CHAIN


def test_only_the_digest_chain_is_verified_if_observations_were_trimmed():
    log = LOG.copy()
    log.trim(Stream.OBSERVATIONS, 12)

    found = verified(log, expected=CHECKPOINT)

    assert found.has_no_differences, found.differences
    assert not found.is_fully_verified
    assert found.counts.chain_only == found.counts.cycles
    assert found.checkpoint_check is CheckpointComparison.AGREES


def test_a_modified_observation_is_detected_even_if_older_observations_were_trimmed():
    log = LOG.copy()
    log.trim(Stream.OBSERVATIONS, 12)
    messages = log.streams[Stream.OBSERVATIONS]
    position = len(messages) - 3
    later = messages[position].time_ns + 1
    messages[position] = msgspec.structs.replace(messages[position], time_ns=later)

    assert first(log, expected=CHECKPOINT).flaw in {
        LogDifferenceKind.OBSERVED,
        LogDifferenceKind.CHECKPOINT,
    }


def test_verification_recomputes_the_cycles_that_follow_a_snapshot():
    world = eventful()
    world.tick()
    snapshot = world.replay()
    step(world)
    world.tick()
    step(world)
    log = StoredLog.of(world)
    log.trim(Stream.OBSERVATIONS, snapshot.observed.sequence - 2)

    found = verified(log, start=snapshot)

    assert found.has_no_differences, found.differences
    assert found.counts.derived == 2
    assert found.counts.chain_only == found.counts.cycles - 2


async def test_verification_of_a_trimmed_log_starts_from_the_oldest_usable_snapshot():
    world = eventful()
    snapshots = MemorySnapshots()
    states = {}
    for name in ("too-old", "oldest", "newest"):
        world.tick()
        states[name] = world.replay()
        await snapshots.save(name, encode_snapshot(states[name], {}, 0.0))
        step(world)
    await snapshots.save("damaged", b"x")
    log = StoredLog.of(world)
    assert await load_earliest_snapshot(snapshots, log) is None, "nothing is missing"

    log.trim(Stream.OBSERVATIONS, states["oldest"].observed.sequence + 1)
    found = await load_earliest_snapshot(snapshots, log)

    assert found.digest() == states["oldest"].digest()
    assert (await verify_streams(log, now_s=0, start=found)).counts.derived == 2


async def test_verification_ignores_a_snapshot_from_an_older_rules_version(monkeypatch):
    world, snapshots = eventful(), MemorySnapshots()
    world.tick()
    state = world.replay()
    world.tick()
    step(world)
    log = StoredLog.of(world)
    log.trim(Stream.OBSERVATIONS, state.observed.sequence + 1)
    with monkeypatch.context() as older:
        older.setattr("mcs.log.snapshot_format.RULES", RULES - 1)
        await snapshots.save("older", encode_snapshot(state, {}, 0.0))
    assert await load_earliest_snapshot(snapshots, log) is None

    await snapshots.save("today's", encode_snapshot(state, {}, 0.0))
    assert (await load_earliest_snapshot(snapshots, log)).digest() == state.digest()


async def test_a_snapshot_of_another_log_is_not_used():
    world = eventful()
    world.tick()
    snapshot = world.replay()
    snapshot.elapsed_ms += 1
    step(world)
    log = StoredLog.of(world)
    log.trim(Stream.OBSERVATIONS, snapshot.observed.sequence + 1)

    found = await verify_streams(log, now_s=0, start=snapshot)

    assert found.counts.derived == 0


def test_an_empty_log_passes_verification():
    found = verified(StoredLog([], []), expected=Checkpoint())

    assert found.has_no_differences
    assert found.is_fully_verified
    assert found.newest_s is None


def test_verification_reports_its_progress():
    reports = []

    verified(LOG, progress=lambda done, total, _: reports.append((done, total)))

    everything = len(WORLD.decisions) + len(WORLD.observations)
    assert reports[-1] == (everything, everything)
    assert reports == sorted(reports)


def test_verification_reports_the_age_of_the_newest_cycle():
    newest_s = LOG.streams[Stream.DECISIONS][-1].time_ns / 1e9

    found = asyncio.run(verify_streams(LOG, now_s=newest_s + 3))

    assert found.newest_s == pytest.approx(3, abs=0.01)


def test_an_extra_frame_after_a_complete_cycle_is_reported():
    log = LOG.copy()
    messages = log.streams[Stream.DECISIONS]
    frame, _ = codec.decode_decision(messages[-1].subject, messages[-1].data)
    more = msgspec.structs.replace(
        frame,
        index=1,
        count=2,
        previous=CHECKPOINT.decided.digest,
        previous_on_subject=CHECKPOINT.decided,
    )
    messages.append(
        StoredMessage(messages[-1].sequence + 1, messages[-1].subject, 0, codec.encode(more))
    )

    found = first(log)

    assert found.flaw in {LogDifferenceKind.CYCLE, LogDifferenceKind.SUBJECT}
