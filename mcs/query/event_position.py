"""The position of one event in the output of `mcs log`, after which the output can resume.

    dec:45.2,obs:678,id:3f9a1c07be52

This position is the event with index 2 in decision 45, at a time when the output had reached
observation 678. The first half of the id identifies the log, and the second half the message.
"""

from __future__ import annotations

import hashlib
import re
from collections.abc import Mapping
from typing import Final

import msgspec

from mcs.errors import BadSettings, BeforeLog, NoSuchMoment
from mcs.log.backward import find_position_before
from mcs.log.positions import StreamPositions
from mcs.ports import EventLog, StoredMessage, Stream, StreamInfo

_NUMBER: Final = r"\d{1,19}"
_COMPLETE: Final = re.compile(
    rf"dec:({_NUMBER})(?:\.({_NUMBER}))?,obs:({_NUMBER})(?:\.({_NUMBER}))?,"
    r"id:([0-9a-f]{6})([0-9a-f]{6})"
)
_SHORT: Final = re.compile(rf"(dec|obs)[: ]({_NUMBER})")
_PREFIXES: Final = {Stream.DECISIONS: "dec", Stream.OBSERVATIONS: "obs"}
_RESTART: Final = "To start with the oldest event of this log, leave out --after"


class EventPosition(msgspec.Struct, frozen=True, kw_only=True):
    """An event, and the part of both streams that precedes the event in the output.

    Attributes:
        ends: The event's own message, and the last earlier message of the other stream.
        stream: The stream that contains the event.
        index: The index of the event in its message, or None for a whole message. The position of a
            whole message has no ids, and no sequence of the other stream.
        log_id: A digest of the identities of both streams.
        message_id: A digest of the event's message.
    """

    ends: StreamPositions
    stream: Stream
    index: int | None = None
    log_id: str = ""
    message_id: str = ""

    def __str__(self) -> str:
        parts = [
            f"{prefix}:{self.ends.get_sequence(stream)}"
            + (f".{self.index}" if stream is self.stream else "")
            for stream, prefix in _PREFIXES.items()
        ]
        return ",".join([*parts, f"id:{self.log_id}{self.message_id}"])

    @property
    def sequence(self) -> int:
        """The sequence of the event's message."""
        return self.ends.get_sequence(self.stream)

    def includes(self, stream: Stream, sequence: int, index: int) -> bool:
        """Return whether an event is at or before this position, in the position's own message."""
        is_same_message = (stream, sequence) == (self.stream, self.sequence)
        return is_same_message and (self.index is None or index <= self.index)


def compute_log_id(identities: Mapping[Stream, str]) -> str:
    """Return the part of a position that identifies the log."""
    return _compute_id(" ".join(identities[stream] for stream in Stream).encode())


def compute_message_id(stored: StoredMessage) -> str:
    """Return the part of a position that identifies the message."""
    return _compute_id(stored.data)


def _compute_id(data: bytes) -> str:
    return hashlib.sha256(data).hexdigest()[:6]


def parse_event_position(text: str) -> EventPosition:
    """Parse a complete position, or a message such as `dec:45`.

    Raises:
        BadSettings: The text has another form.
    """
    text = text.strip()
    if match := _SHORT.fullmatch(text):
        stream = Stream.DECISIONS if match[1] == "dec" else Stream.OBSERVATIONS
        ends = StreamPositions(0, 0).move_to(stream, int(match[2]))
        return EventPosition(ends=ends, stream=stream)
    match = _COMPLETE.fullmatch(text)
    if match is None or (match[2] is None) == (match[4] is None):
        raise BadSettings(
            f"{text!r} is not the position of an event: use the value of `position` from "
            "`mcs log -o json`, such as dec:45.0,obs:678,id:3f9a1c07be52, or name a message, such "
            "as dec:45 or obs:678"
        )
    return EventPosition(
        ends=StreamPositions(int(match[1]), int(match[3])),
        stream=Stream.OBSERVATIONS if match[2] is None else Stream.DECISIONS,
        index=int(match[2] or match[4]),
        log_id=match[5],
        message_id=match[6],
    )


async def find_resume_start(
    log: EventLog, position: EventPosition, infos: Mapping[Stream, StreamInfo]
) -> StreamPositions:
    """Return the sequences after which to read, in order to resume after a position.

    The reading starts with the position's own message, which can contain further events.

    Raises:
        BeforeLog: Events after the position were trimmed.
        NoSuchMoment: The position is from another log, or the log has lost the position.
    """
    identities = {stream: info.identity for stream, info in infos.items()}
    if position.log_id not in {"", compute_log_id(identities)}:
        raise NoSuchMoment(
            "the position in --after is from another event log: connect to the federation that "
            f"printed the position. {_RESTART}"
        )
    start = position.ends.move_to(position.stream, max(0, position.sequence - 1))
    for stream in Stream if position.log_id else [position.stream]:
        _check_range(stream, start.get_sequence(stream), position, infos[stream])
    stored = await log.get(position.stream, position.sequence)
    if position.log_id:
        if stored is None or compute_message_id(stored) != position.message_id:
            raise NoSuchMoment(
                f"{_PREFIXES[position.stream]}:{position.sequence} is not the message that the "
                "position in --after refers to, so the log has lost events, or was restored from a "
                "backup: use --since with the time of the last event that you received"
            )
        return start
    if stored is None:
        return start
    ends = StreamPositions(infos[Stream.DECISIONS].last, infos[Stream.OBSERVATIONS].last)
    # Observations come first among the messages with the same timestamp.
    time_ns = stored.time_ns + (1 if position.stream is Stream.DECISIONS else 0)
    before = await find_position_before(log, ends, time_ns)
    return before.move_to(position.stream, position.sequence - 1)


def _check_range(stream: Stream, after: int, position: EventPosition, info: StreamInfo) -> None:
    """Raise an error unless a stream has every message after the sequence `after`."""
    prefix = _PREFIXES[stream]
    sequence = position.ends.get_sequence(stream)
    if after + 1 < info.first:
        raise BeforeLog(
            f"cannot resume after {prefix}:{sequence}, because the log was trimmed and now begins "
            f"at {prefix}:{info.first}: read the missing events from an export, with the same "
            f"--after and --log FOLDER. {_RESTART}"
        )
    if sequence > info.last:
        raise NoSuchMoment(
            f"cannot resume after {prefix}:{sequence}, because the log ends at "
            f"{prefix}:{info.last}: check the position, and whether the log is an older export or "
            "was restored from a backup"
        )
