"""Encoding and decoding of frames, also of bad ones."""

import contextlib

import msgspec
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from mcs.errors import BadFrame
from mcs.events import codec
from mcs.events.decisions import (
    Fits,
    Insufficient,
    PodDeferred,
    SchedulerHeartbeat,
)
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.events.observations import DelegateObserved, Phase, PodGone, Ticked
from tests.events.hostile import ANYTHING, DECISIONS, OBSERVATIONS, as_bytes
from tests.log_builder import excluded

SUBJECT = "mcs.obs.c1.capacity"


def frame(*events, **fields):
    fields = {"cluster": "c1", "channel": "capacity", **fields}
    return ObservationFrame(events=events, **fields)


def with_events(raw):
    return b'{"schema":11,"cluster":"c1","channel":"capacity","events":[' + raw + b'],"new":true}'


def test_a_frame_is_unchanged_by_encoding_and_decoding():
    status = msgspec.Raw(b'{"phase":"Running"}')
    seen = DelegateObserved(
        placement="u.1", namespace="n", name="d", uid="x", phase=Phase.RUNNING, status=status
    )
    written = frame(seen, PodGone(uid="1"))

    read, unknown = codec.decode_observation(SUBJECT, codec.encode(written))

    assert (read, unknown) == (written, ())


def test_a_frame_is_encoded_as_one_line_of_json():
    assert codec.encode(frame(PodGone(uid="1"))) == (
        b'{"schema":21,"cluster":"c1","epoch":0,"channel":"capacity","number":0,"previous":"",'
        b'"at":"","events":[{"type":"pod.gone","uid":"1"}]}'
    )


def test_waiting_reasons_are_encoded_as_structured_fields():
    reasons = {
        "c1": Insufficient(resource="cpu"),
        "c2": excluded("untolerated-taint", "x"),
        "c3": Fits(),
    }
    event = PodDeferred(uid="u", source="c1", namespace="n", name="p", reasons=reasons)
    written = DecisionFrame(
        term=1,
        cycle=1,
        based_on=1,
        previous="",
        observations_digest="",
        state_digest="",
        events=(event,),
    )

    assert codec.decode_decision("mcs.dec._.c1", codec.encode(written)) == (written, ())


@pytest.mark.parametrize(
    ("raw", "tag"),
    [
        (b'{"type":"pod.teleported","uid":"1"}', "pod.teleported"),
        (b'{"type":"pod.gone","uid":7}', "pod.gone"),
        (b'{"uid":"1"}', ""),
        (b"[]", ""),
    ],
)
def test_the_other_events_of_a_frame_are_decoded_if_one_event_is_unreadable_i8(raw, tag):
    data = with_events(b'{"type":"pod.gone","uid":"1"},' + raw + b',{"type":"clock.ticked"}')

    read, unknown = codec.decode_observation(SUBJECT, data)

    assert read.events == (PodGone(uid="1"), Ticked())
    assert [event.tag for event in unknown] == [tag]


def test_an_unknown_field_in_an_event_is_ignored():
    data = with_events(b'{"type":"pod.gone","uid":"1","why":"new"}')

    assert codec.decode_observation(SUBJECT, data)[0].events == (PodGone(uid="1"),)


@pytest.mark.parametrize("data", [b"", b"{", b"\xff\xfe", b"[]", b'{"cluster":"c1"}', b"null"])
def test_decoding_data_without_a_frame_header_raises_bad_frame(data):
    with pytest.raises(BadFrame):
        codec.decode_observation(SUBJECT, data)
    with pytest.raises(BadFrame):
        codec.decode_decision("mcs.dec._._", data)


@pytest.mark.parametrize("fields", [{"cluster": "c2"}, {"channel": "proxy"}])
def test_a_frame_is_rejected_if_its_header_does_not_match_its_subject_i9(fields):
    with pytest.raises(BadFrame, match="do not match its NATS subject"):
        codec.decode_observation(SUBJECT, codec.encode(frame(**fields)))


def test_decoding_a_frame_returns_decisions_of_unknown_types_in_a_separate_list():
    written = DecisionFrame(
        term=1,
        cycle=1,
        based_on=1,
        previous="p",
        observations_digest="o",
        state_digest="s",
        events=(SchedulerHeartbeat(),),
    )
    data = codec.encode(written).replace(b'"scheduler.heartbeat"', b'"cycle.doubted"')

    read, unknown = codec.decode_decision("mcs.dec._._", data)

    assert (read.previous, read.events) == ("p", ())
    assert [event.tag for event in unknown] == ["cycle.doubted"]


@given(st.binary(max_size=200))
def test_decoding_arbitrary_bytes_returns_a_frame_or_raises_bad_frame(data):
    for decode, subject in (
        (codec.decode_observation, SUBJECT),
        (codec.decode_decision, "mcs.dec._._"),
    ):
        with contextlib.suppress(BadFrame):
            decode(subject, data)


@settings(deadline=None, derandomize=True, suppress_health_check=[HealthCheck.too_slow])
@given(st.lists(OBSERVATIONS, max_size=4), st.lists(DECISIONS, max_size=4), st.data())
def test_malicious_events_are_decoded_or_marked_unknown_and_can_be_encoded_again(
    events, chosen, data
):
    head = {"schema": 1, "cluster": "c1", "channel": "capacity", "epoch": 1}
    cycle = {"schema": 1, "term": 1, "cycle": 1, "index": 0, "count": 1, "based_on": 0}
    digests = {"previous": "", "observations_digest": "", "state_digest": ""}
    odd = data.draw(
        st.dictionaries(st.sampled_from([*head, *cycle, "at", "previous_on_subject"]), ANYTHING)
    )
    for decode, subject, written in (
        (codec.decode_observation, SUBJECT, head | {"events": events} | odd),
        (codec.decode_decision, "mcs.dec._._", cycle | digests | {"events": chosen} | odd),
    ):
        with contextlib.suppress(BadFrame):
            read, unknown = decode(subject, as_bytes(written))

            assert len(read.events) + len(unknown) == len(written["events"])
            assert decode(subject, codec.encode(read)) == (read, ())


@pytest.mark.parametrize("deep", [b"[" * 200_000, b"[" * 200_000 + b"]" * 200_000])
def test_deep_nesting_makes_the_frame_or_the_event_unreadable(deep):
    with pytest.raises(BadFrame):
        codec.decode_observation(SUBJECT, deep)
    with pytest.raises(BadFrame):
        codec.decode_decision("mcs.dec._._", deep)
    with pytest.raises(BadFrame):
        codec.decode_observation(SUBJECT, with_events(b'{"type":"pod.gone","uid":' + deep + b"}"))


def test_every_number_in_the_log_is_bounded():
    seen, left = set(), [ObservationFrame, DecisionFrame]
    while left:
        kind = left.pop()
        for field in msgspec.structs.fields(kind):
            todo = [msgspec.inspect.type_info(field.type)]
            while todo:
                each = todo.pop()
                if isinstance(each, msgspec.inspect.IntType):
                    assert each.ge is not None, f"{kind.__name__}.{field.name}"
                    assert each.le is not None
                for name in "item_type", "value_type", "key_type":
                    todo += [getattr(each, name)] if hasattr(each, name) else []
                todo += [*getattr(each, "types", ()), *getattr(each, "item_types", ())]
                cls = getattr(each, "cls", None)
                if isinstance(each, msgspec.inspect.StructType) and cls not in seen:
                    seen.add(cls)
                    left.append(cls)
    assert len(seen) > 30


def test_an_operator_command_is_decoded_only_on_the_subject_for_its_action_i9():
    data = codec.encode(ObservationFrame(cluster="_operator", channel="remove", events=()))

    assert codec.decode_observation("mcs.obs._operator.remove", data)
    with pytest.raises(BadFrame, match="do not match its NATS subject"):
        codec.decode_observation("mcs.obs._operator.cordon", data)
