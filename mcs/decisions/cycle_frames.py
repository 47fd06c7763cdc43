"""Packs the decisions of a cycle into frames that are chained to earlier frames by digests.

Frames are ordered by target, source and index, and events keep their order within a subject. One
chain of digests covers the whole stream, and another covers each subject. A reader of the stream or
of one subject can therefore detect a frame that was removed, changed, moved or forged.
"""

from __future__ import annotations

import msgspec

from mcs.decisions.cycle_budget import get_decision_subject
from mcs.events import codec
from mcs.events.decisions import Decision
from mcs.events.event import LogPosition
from mcs.events.frames import FRAME_BYTES, SCHEMA, DecisionFrame, digest
from mcs.projections.state import State

_encoder = msgspec.json.Encoder()


class FramedCycle(msgspec.Struct, frozen=True):
    """The frames of one cycle, which are appended to the log together.

    Attributes:
        after: The sequence number that the stream must end with for the append to succeed.
        frames: The frames, in order.
        messages: The subject and encoded bytes of each frame.
    """

    after: int
    frames: tuple[DecisionFrame, ...]
    messages: tuple[tuple[str, bytes], ...]


def build_cycle_frames(
    state: State, term: int, events: tuple[Decision, ...], *, schema: int = SCHEMA
) -> FramedCycle:
    """Return the frames that record the events of a cycle, given the state before that cycle."""
    by_subject: dict[str, list[Decision]] = {}
    for event in events:
        by_subject.setdefault(get_decision_subject(event), []).append(event)
    parts = [
        (subject, part) for subject in sorted(by_subject) for part in _split(by_subject[subject])
    ]
    digest_of_state = state.digest()
    previous = state.tip
    lasts: dict[str, LogPosition] = {}
    frames: list[DecisionFrame] = []
    messages: list[tuple[str, bytes]] = []
    for index, (subject, part) in enumerate(parts):
        frame = DecisionFrame(
            schema=schema,
            term=term,
            cycle=state.cycle + 1,
            index=index,
            count=len(parts),
            based_on=state.observed.sequence,
            previous=previous,
            previous_on_subject=lasts.get(subject) or state.lasts.get(subject, LogPosition()),
            observations_digest=state.observed.digest,
            state_digest=digest_of_state,
            events=tuple(part),
        )
        data = codec.encode(frame)
        sequence = state.decided.sequence + index + 1
        previous = digest(subject, data)
        lasts[subject] = LogPosition(sequence=sequence, digest=previous)
        frames.append(frame)
        messages.append((subject, data))
    return FramedCycle(state.decided.sequence, tuple(frames), tuple(messages))


def _split(events: list[Decision]) -> list[list[Decision]]:
    """Split events into lists of at most `FRAME_BYTES`. An oversized event gets its own list."""
    if len(_encoder.encode(events)) <= FRAME_BYTES:
        return [events]
    chunks: list[list[Decision]] = [[]]
    bytes_left = FRAME_BYTES
    for event in events:
        size = len(_encoder.encode(event)) + 1
        if chunks[-1] and size > bytes_left:
            chunks.append([])
            bytes_left = FRAME_BYTES
        chunks[-1].append(event)
        bytes_left -= size
    return chunks
