"""Tests that the state can fold any message, and that replays give the same state."""

import json

import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from mcs.decisions.cycle import compute_cycle_decisions
from mcs.decisions.cycle_frames import build_cycle_frames
from mcs.errors import LogLost
from mcs.events import codec, subjects
from mcs.events.decisions import SchedulerHeartbeat
from mcs.events.frames import ObservationFrame, digest
from mcs.events.observations import OperatorAction, OperatorCommanded
from mcs.ports import StoredMessage
from mcs.projections.state import MAX_SKIPPED, State
from mcs.query.status.model import build_status
from mcs.query.status.status_table import format_status
from mcs.text.log_lines import LogFormatter, encode_log_line
from tests.events.hostile import ANYTHING, OBSERVATIONS, as_bytes
from tests.log_builder import World, node, proxy

CHANNELS = ["cluster", "capacity", "proxy", "delegate.c1", "delegate.c2"]
SUBJECTS = [
    *[f"mcs.obs.{cluster}.{channel}" for cluster in ("c1", "c2") for channel in CHANNELS],
    *["mcs.obs._clock", "mcs.obs._operator.remove", "mcs.obs.c1", "mcs.obs.C1.proxy"],
    *["mcs.obs._clock.x", "mcs.obs.c3.cluster", "mcs.obs.c1.delegate._operator", "mcs.obs._.proxy"],
]


def inhabited():
    world = World()
    world.join("c1", node("n1"), node("n2"))
    world.join("c2", node("n1"))
    for target in "c1", "c2":
        for source in "c1", "c2":
            world.resync(target, subjects.delegate_channel(source))
    world.proxies("c1", proxy("u1"), proxy("u2"))
    world.cycle()
    return world


def store_frame(world, subject, events, **wrong):
    """Store a frame, with the next number and digest of its channel if it has one."""
    cluster, channel = (*subject.split(".", 3), "", "", "")[2:4]
    last, previous = world.channels.get((cluster, channel), (-1, ""))
    frame = {
        "schema": 1,
        "cluster": cluster,
        "epoch": world.epochs.get(cluster, 0),
        "channel": channel,
        "number": last + 1,
        "previous": previous,
        "events": events,
    }
    data = as_bytes(frame | wrong)
    world.store(subject, data)
    member = world.state.membership.members.get(cluster)
    if member and channel in member.channels:
        taken = member.channels[channel]
        world.channels[cluster, channel] = taken.number, taken.digest
        world.epochs[cluster] = member.epoch
    return data


frames = st.tuples(
    st.sampled_from(SUBJECTS),
    st.lists(OBSERVATIONS, min_size=1, max_size=4),
    st.one_of(
        st.just({}),
        st.just({}),
        st.dictionaries(
            st.sampled_from(["schema", "cluster", "epoch", "channel", "number", "previous", "new"]),
            ANYTHING,
            max_size=2,
        ),
    ),
)


@settings(
    max_examples=150, deadline=None, suppress_health_check=[HealthCheck.too_slow], derandomize=True
)
@given(st.lists(frames, min_size=1, max_size=8))
def test_arbitrary_observations_fold_without_error_and_replay_to_the_same_state_i3_i8(written):
    world = inhabited()
    for subject, events, wrong in written:
        store_frame(world, subject, events, **wrong)
        world.tick(20)
        world.cycle()
    world.mark()

    assert world.replay().digest() == world.state.digest()
    view = build_status(world.state, now_s=world.now_ns / 1e9)
    assert format_status(view)
    assert json.loads(codec._encoder.encode(view))
    formatter = LogFormatter()
    for sequence, subject, time_ns, data in world.observations:
        for line in formatter.format_message(StoredMessage(sequence, subject, time_ns, data)):
            assert encode_log_line(line)


@settings(deadline=None, derandomize=True)
@given(st.sampled_from(SUBJECTS), st.binary(max_size=300))
def test_arbitrary_bytes_are_folded_without_an_error(subject, data):
    state = State()
    state.observe(1, subject, 1, data)

    assert state.observed.sequence == 1
    assert state.digest()


@pytest.mark.parametrize("depth", [500, 5000, 200_000])
@pytest.mark.parametrize("place", ["frame", "field", "event", "part"])
def test_deeply_nested_json_in_a_frame_does_not_crash_the_fold(place, depth):
    deep = b"[" * depth + b"]" * depth
    header = b'{"schema":1,"cluster":"c1","channel":"capacity","events":['
    data = {
        "frame": deep,
        "field": header + b'],"new":' + deep + b"}",
        "event": header + deep + b"]}",
        "part": header + b'{"type":"node.observed","name":"n","allocatable":{},"labels":'
        b'{"a":' + deep + b"}}]}",
    }[place]
    world = inhabited()
    world.store("mcs.obs.c1.capacity", data)
    before = world.state.digest()

    assert world.replay().digest() == before
    assert world.state.observed.sequence == len(world.observations)


def test_folding_raises_a_log_lost_error_if_a_stream_has_a_gap_in_its_sequences():
    state = State()

    with pytest.raises(LogLost):
        state.observe(2, "mcs.obs._clock", 1, b"")


def test_counting_unknown_event_types_uses_a_bounded_amount_of_memory_i8():
    world = inhabited()
    for number in range(MAX_SKIPPED * 3):
        events = [{"type": f"a{number}.b"}, {"type": "\x1b[31m" * 99}]
        store_frame(world, "mcs.obs.c1.capacity", events)

    skipped = world.state.skipped
    assert len(skipped) == MAX_SKIPPED + 1
    assert "unreadable event (no tag)" in skipped
    assert sum(entry.count for entry in skipped.values()) == MAX_SKIPPED * 6
    assert skipped["others"].sequence == len(world.observations)


def test_an_operator_command_on_the_nats_subject_of_another_command_is_skipped_i9():
    world = inhabited()
    event = OperatorCommanded(id="1", verb=OperatorAction.REMOVE, cluster="c1")
    for channel in "cordon", "remove":
        frame = ObservationFrame(cluster="_operator", channel=channel, events=(event,))
        world.store(subjects.build_operator_subject("cordon"), codec.encode(frame))

    assert not world.state.membership.members["c1"].removing
    assert sorted(world.state.skipped) == ["command on another verb's subject", "unreadable frame"]


@pytest.mark.parametrize(("cluster", "epoch"), [("c1", 10**6), ("c3", 0), ("c3", 1)])
def test_a_frame_is_skipped_if_no_join_event_started_its_epoch(cluster, epoch):
    world = inhabited()
    events = [{"type": "node.gone", "name": "n1"}]
    store_frame(world, f"mcs.obs.{cluster}.capacity", events, epoch=epoch)

    assert list(world.state.skipped) == ["frame of an epoch without a join"]
    assert sorted(world.state.inventory.nodes["c1"]) == ["n1", "n2"]


def test_duplicates_of_old_frames_do_not_change_the_state():
    world = inhabited()
    for _, subject, _, data in list(world.observations):
        world.store(subject, data)

    assert not world.state.skipped
    assert sorted(world.state.backlog.proxies) == ["u1", "u2"]


def test_a_forged_decision_is_counted_as_skipped_and_does_not_change_the_ledger():
    world = inhabited()
    cycle = build_cycle_frames(State(), 9, (SchedulerHeartbeat(),))
    before, sequence = world.state.ledger.digest(), world.state.decided.sequence + 1

    assert world.state.verify_next_decision(sequence, *cycle.messages[0]) is None
    assert world.state.skipped["foreign decision"].sequence == sequence
    assert world.state.ledger.digest() == before
    assert build_cycle_frames(world.state, 1, (SchedulerHeartbeat(),)).after == sequence


def test_encoding_the_same_cycle_twice_gives_the_same_bytes():
    world = inhabited()
    events = compute_cycle_decisions(world.state) or (SchedulerHeartbeat(),)

    first, second = (build_cycle_frames(world.state, 1, events).messages for _ in range(2))
    assert first == second
    assert digest(*first[0])
