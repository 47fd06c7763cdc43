"""Frames: one message of the log holds one frame, an ordered list of events.

Each frame has the digest of the previous one, so that a reader of the whole log finds frames that
were removed, changed, reordered or added.
"""

from __future__ import annotations

import hashlib
from typing import Final

import msgspec

from mcs.events.decisions import Decision
from mcs.events.event import Count, LogPosition
from mcs.events.observations import Observation

SCHEMA: Final = 6
"""Version of the event schema that this version of mcs writes."""

FRAME_BYTES: Final = 256 * 1024
"""Limit of a frame's size; a single event may exceed it."""


class ObservationFrame(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Events of one cluster on one channel.

    ``number`` counts the frames of (cluster, epoch, channel) from 0; ``previous`` is the digest of
    the previous one; ``at`` is the writer's clock, for people only.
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
    """Decisions of one cycle for one subject: frame ``index`` of ``count``.

    ``based_on``: the last observation that was folded before the cycle was decided;
    ``previous``: digest of the frame before this one in the stream; ``previous_on_subject``: the
    frame before this one on its subject; ``observations_digest``: running digest of OBSERVATIONS up
    to ``based_on``; ``state_digest``: digest of the projections that the cycle was decided from.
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
    """Digest of one message: 128 bits of BLAKE2b over subject and bytes, as hex."""
    return hashlib.blake2b(subject.encode() + b"\n" + data, digest_size=16).hexdigest()


def running_digest(before: str, sequence: int, subject: str, time_ns: int, data: bytes) -> str:
    """Digest of a whole stream after one more message; ``before`` is the one before it, and
    ``time_ns`` the server's time.
    """
    hashed = hashlib.blake2b(
        f"{before}\n{sequence}\n{subject}\n{time_ns}\n".encode(), digest_size=16
    )
    hashed.update(data)
    return hashed.hexdigest()
