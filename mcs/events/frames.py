"""Frames, the ordered lists of events that are stored as one message of the log.

Each frame contains the digest of the previous one. A reader of the whole log can therefore detect
frames that were removed, changed, reordered or added.
"""

from __future__ import annotations

import hashlib
from typing import Final

import msgspec

from mcs.events.decisions import Decision
from mcs.events.event import Count, LogPosition
from mcs.events.observations import Observation

SCHEMA: Final = 21
"""The version of the event schema that this version of mcs writes."""

# Earlier releases defined these names, which must stay importable. Use `get_features` instead.
SCHEMA_WITH_GUARANTEE: Final = 7
SCHEMA_WITH_RELAYS: Final = 8
SCHEMA_WITH_RESERVATIONS: Final = 9

FRAME_BYTES: Final = 256 * 1024
"""The size limit of a frame. Only a frame with a single event may exceed it."""


class ObservationFrame(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A list of events that one cluster reports on one channel.

    Attributes:
        number: The position of the frame in its channel and epoch, counted from 0.
        previous: The digest of the previous frame of that channel.
        at: The time by the writer's clock. It is only displayed, and affects no decision.
    """

    schema: Count = SCHEMA
    cluster: str
    epoch: Count = 0
    channel: str
    number: Count = 0
    previous: str = ""
    at: str = ""
    events: tuple[Observation, ...]


class DecisionFrame(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """A frame with the decisions that one cycle writes to one NATS subject.

    Attributes:
        index: The position of the frame in its cycle, counted from 0.
        count: The number of frames in the cycle.
        based_on: The sequence of the last observation that was folded before the cycle.
        previous: The digest of the previous frame in the stream.
        previous_on_subject: The previous frame on the same subject.
        observations_digest: The running digest of OBSERVATIONS up to `based_on`.
        state_digest: The digest of the state from which the cycle was decided.
    """

    schema: Count = SCHEMA
    term: Count
    cycle: Count
    index: Count = 0
    count: Count = 1
    based_on: Count
    previous: str
    previous_on_subject: LogPosition = LogPosition()
    observations_digest: str
    state_digest: str
    events: tuple[Decision, ...]


Frame = ObservationFrame | DecisionFrame


def digest(subject: str, data: bytes) -> str:
    """Return the digest of a message: 128 bits of BLAKE2b over subject and data, in hex."""
    return hashlib.blake2b(subject.encode() + b"\n" + data, digest_size=16).hexdigest()


def running_digest(before: str, sequence: int, subject: str, time_ns: int, data: bytes) -> str:
    """Extend the cumulative digest of a stream by its next message, and return the result.

    `before` is the running digest up to the previous message. `time_ns` is the time at which the
    NATS server stored the message.
    """
    hashed = hashlib.blake2b(
        f"{before}\n{sequence}\n{subject}\n{time_ns}\n".encode(), digest_size=16
    )
    hashed.update(data)
    return hashed.hexdigest()
