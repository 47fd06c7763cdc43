"""Encodes frames as JSON and decodes them.

An event with an unknown tag or invalid fields is returned as `UnknownEvent`, and the other events
of its frame are still decoded. A frame whose header cannot be decoded raises `BadFrame`.
"""

from __future__ import annotations

from typing import Final, TypeVar

import msgspec

from mcs.errors import BadFrame, BadSubject
from mcs.events import subjects
from mcs.events.decisions import Decision
from mcs.events.event import Count, LogPosition
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.events.observations import Observation, UnknownEvent

T = TypeVar("T")

UNREADABLE: Final = (msgspec.DecodeError, UnicodeDecodeError, RecursionError)
"""The exceptions that msgspec raises for malformed input.

`RecursionError` occurs for values that are nested a few thousand levels deep.
"""

_encoder = msgspec.json.Encoder()
_observations = msgspec.json.Decoder(ObservationFrame)
_decisions = msgspec.json.Decoder(DecisionFrame)
_observation: msgspec.json.Decoder[Observation] = msgspec.json.Decoder(Observation)
_decision: msgspec.json.Decoder[Decision] = msgspec.json.Decoder(Decision)


class _Tag(msgspec.Struct):
    type: str = ""


class _ObservationHeader(msgspec.Struct):
    schema: Count
    cluster: str
    channel: str
    events: list[msgspec.Raw]
    epoch: Count = 0
    number: Count = 0
    previous: str = ""
    at: str = ""


class _DecisionHeader(msgspec.Struct):
    schema: Count
    term: Count
    cycle: Count
    index: Count
    count: Count
    based_on: Count
    previous: str
    observations_digest: str
    state_digest: str
    events: list[msgspec.Raw]
    previous_on_subject: LogPosition = LogPosition()


def encode(frame: ObservationFrame | DecisionFrame) -> bytes:
    """Return the JSON encoding of a frame."""
    return _encoder.encode(frame)


def decode_observation(
    subject: str, data: bytes
) -> tuple[ObservationFrame, tuple[UnknownEvent, ...]]:
    """Decode a message of OBSERVATIONS.

    Returns:
        The frame with its readable events, and the events that could not be decoded.

    Raises:
        BadFrame: The header cannot be decoded, or its cluster and channel do not match the subject.
    """
    try:
        cluster, channel = subjects.parse_observation(subject)
    except BadSubject as error:
        raise BadFrame(str(error)) from error
    unknown: tuple[UnknownEvent, ...] = ()
    try:
        frame = _observations.decode(data)
    except UNREADABLE:
        # Decode the events one by one, so that a single bad event does not hide the others.
        frame, unknown = _decode_observation_leniently(data)
    # A sender can write any cluster name into a frame, but NATS lets each cluster publish only on
    # its own subjects. Refuse a frame whose cluster or channel differs from its NATS subject.
    if (frame.cluster, frame.channel) != (cluster, channel):
        raise BadFrame(
            f"the frame names cluster {frame.cluster} and channel {frame.channel}, "
            f"which do not match its NATS subject {subject}"
        )
    return frame, unknown


def decode_decision(subject: str, data: bytes) -> tuple[DecisionFrame, tuple[UnknownEvent, ...]]:
    """Decode a message of DECISIONS.

    Returns:
        The frame with its readable events, and the events that could not be decoded.

    Raises:
        BadFrame: The header cannot be decoded.
    """
    try:
        return _decisions.decode(data), ()
    except UNREADABLE:
        pass
    try:
        header = msgspec.json.decode(data, type=_DecisionHeader)
    except UNREADABLE as error:
        raise BadFrame(f"unreadable decision frame on {subject}: {error}") from error
    events, unknown = _decode_events(header.events, _decision)
    fields = {name: getattr(header, name) for name in header.__struct_fields__ if name != "events"}
    return DecisionFrame(events=events, **fields), unknown


def _decode_observation_leniently(data: bytes) -> tuple[ObservationFrame, tuple[UnknownEvent, ...]]:
    try:
        header = msgspec.json.decode(data, type=_ObservationHeader)
    except UNREADABLE as error:
        raise BadFrame(f"unreadable observation frame: {error}") from error
    events, unknown = _decode_events(header.events, _observation)
    fields = {name: getattr(header, name) for name in header.__struct_fields__ if name != "events"}
    return ObservationFrame(events=events, **fields), unknown


def _decode_events(
    raws: list[msgspec.Raw], decoder: msgspec.json.Decoder[T]
) -> tuple[tuple[T, ...], tuple[UnknownEvent, ...]]:
    events: list[T] = []
    unknown: list[UnknownEvent] = []
    for raw in raws:
        try:
            events.append(decoder.decode(raw))
        except UNREADABLE as error:
            unknown.append(UnknownEvent(tag=_read_tag(raw), error=str(error)))
    return tuple(events), tuple(unknown)


def _read_tag(raw: msgspec.Raw) -> str:
    try:
        return msgspec.json.decode(raw, type=_Tag).type
    except UNREADABLE:
        return ""
