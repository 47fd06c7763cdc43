"""Resolves the point in time given with `--at` to a position in both streams.

    a time     all messages stored by that time, except for an incomplete cycle
    dec:45     the end of the cycle that contains decision 45, with the observations it is based on
    cycle:45   the same, but selected by the cycle's number
    obs:678    observation 678, with every cycle that is based on an earlier observation

Timestamps, cycle numbers and `based_on` never decrease, so `find_last_sequence` can search for
them.
"""

from __future__ import annotations

import asyncio
import re
from datetime import UTC, tzinfo
from enum import StrEnum
from typing import Final

import msgspec

from mcs.errors import BadFrame, BadSettings, BeforeLog, LogLost, NoSuchMoment
from mcs.events import codec
from mcs.events.frames import DecisionFrame
from mcs.log.positions import StreamPositions, read_newest_timestamp_ns, read_timestamp_ns
from mcs.log.search import find_last_sequence
from mcs.ports import EventLog, StoredMessage, Stream
from mcs.text.amounts import format_clock_time
from mcs.text.times import parse_time_to_ns

_POSITION_PATTERN: Final = re.compile(
    r"(dec(?:ision)?|cycle|obs(?:ervation)?)[:\s]\s*(\d{1,19}|\d{1,3}(?:,\d{3}){1,5})\Z"
)


class PointInTimeKind(StrEnum):
    """The ways to specify a point in time: by timestamp, decision, cycle or observation."""

    TIME = "time"
    DECISION = "dec"
    CYCLE = "cycle"
    OBSERVATION = "obs"


class PointInTimeQuery(msgspec.Struct, frozen=True):
    """A parsed `--at` value that has not been looked up in the log yet.

    Attributes:
        by: The meaning of `number`.
        number: A Unix time in nanoseconds, a stream sequence or a cycle number.
    """

    by: PointInTimeKind
    number: int


class ResolvedPointInTime(msgspec.Struct, frozen=True, kw_only=True):
    """A point in time, resolved to a position in the log.

    Attributes:
        ends: The position in both streams.
        time_ns: The Unix time in nanoseconds, relative to which ages are computed.
        decided_ns: The time of the last decision up to this position, or 0 if there is none.
    """

    ends: StreamPositions
    time_ns: int
    decided_ns: int


def parse_point_in_time(text: str, now_s: float, zone: tzinfo = UTC) -> PointInTimeQuery | None:
    """Parse the value of `--at`. Return None for the present, which is `now` or an empty string.

    A time without a time zone is in `zone`.

    Raises:
        BadSettings: The value is not a duration, a timestamp or a log position.
    """
    if not text or text.strip().lower() == "now":
        return None
    if match := _POSITION_PATTERN.match(text.strip().lower()):
        kind = next(each for each in PointInTimeKind if match[1].startswith(each))
        return PointInTimeQuery(kind, int(match[2].replace(",", "")))
    try:
        return PointInTimeQuery(PointInTimeKind.TIME, parse_time_to_ns(text, now_s, zone))
    except BadSettings as error:
        raise BadSettings(f"{error}, or a position: dec:45, cycle:45 or obs:678") from None


async def resolve_point_in_time(
    log: EventLog, query: PointInTimeQuery | None, log_end: StreamPositions, now_s: float
) -> ResolvedPointInTime:
    """Resolve a point in time to a position in the log.

    Args:
        log: The log to search.
        query: The point in time, or None for the present.
        log_end: The current end of the log.
        now_s: The current Unix time.

    Raises:
        BeforeLog: The point is before the first message that the log still has.
        NoSuchMoment: The point is in the future or beyond the end of the log.
        LogLost: A decision that the search needs cannot be read.
        Unavailable: The log cannot be read.
    """
    if query is None:
        return await _add_timestamps(log, log_end, int(now_s * 1e9))
    match query.by:
        case PointInTimeKind.TIME:
            return await _resolve_time(log, query.number, log_end, now_s)
        case PointInTimeKind.DECISION:
            return await _resolve_decision(log, query.number, log_end)
        case PointInTimeKind.CYCLE:
            return await _resolve_cycle(log, query.number, log_end)
        case PointInTimeKind.OBSERVATION:
            return await _resolve_observation(log, query.number, log_end)


async def include_resulting_decisions(
    log: EventLog, moment: ResolvedPointInTime
) -> ResolvedPointInTime:
    """Extend a position to include all observations up to its time, and the resulting decisions.

    The log stores a decision some time after the observations that caused it. However, the state
    gives the decision the time of the last of these observations. If a fold pauses at the returned
    position, every event gets the same time as it would without the pause. The usage of two
    consecutive periods therefore adds up to the usage of the whole period.
    """
    log_end = await StreamPositions.from_log(log)
    near = moment.ends
    observed = await find_last_sequence(
        log, Stream.OBSERVATIONS, log_end, _get_time_ns, moment.time_ns, near=near
    )
    observed = max(observed, moment.ends.observations)
    decided = await find_last_sequence(
        log, Stream.DECISIONS, log_end, _decode_based_on, observed, near=near
    )
    return await _add_timestamps(log, StreamPositions(decided, observed), moment.time_ns)


async def _resolve_time(
    log: EventLog, time_ns: int, ends: StreamPositions, now_s: float
) -> ResolvedPointInTime:
    newest = await read_newest_timestamp_ns(log, ends)
    if time_ns > max(newest, int(now_s * 1e9)):
        when = format_clock_time(time_ns, date=True)
        raise NoSuchMoment(
            f"{when} UTC is in the future: the log ends at {_format_log_time(newest)}"
        )
    decision, observed = await asyncio.gather(
        find_last_sequence(log, Stream.DECISIONS, ends, _get_time_ns, time_ns),
        find_last_sequence(log, Stream.OBSERVATIONS, ends, _get_time_ns, time_ns),
    )
    if decision and (frame := await read_decision_frame(log, decision)).index + 1 < frame.count:
        # The cycle was only partly stored at the requested time, so go back to the end of the
        # previous cycle.
        decision -= frame.index + 1
    if decision:
        # The two streams may be on servers whose clocks differ by a few milliseconds. Always
        # include the observations that the decision is based on.
        observed = max(observed, (await read_decision_frame(log, decision)).based_on)
    if not decision and not observed:
        oldest = [
            await read_timestamp_ns(log, stream, (await log.info(stream)).first)
            for stream in Stream
        ]
        begins = _format_log_time(min((each for each in oldest if each), default=0))
        raise BeforeLog(
            f"{format_clock_time(time_ns, date=True)} UTC is before the log begins, at {begins}"
        )
    return await _add_timestamps(log, StreamPositions(decision, observed), time_ns)


async def _resolve_decision(
    log: EventLog, number: int, ends: StreamPositions
) -> ResolvedPointInTime:
    await _check_sequence(log, Stream.DECISIONS, number, ends, "decision")
    frame = await read_decision_frame(log, number)
    last = min(number + frame.count - 1 - frame.index, ends.decisions)
    return await _add_timestamps(log, StreamPositions(last, frame.based_on))


async def _resolve_cycle(log: EventLog, number: int, ends: StreamPositions) -> ResolvedPointInTime:
    last = await find_last_sequence(
        log, Stream.DECISIONS, ends, lambda stored: _decode_frame(stored).cycle, number
    )
    if last:
        frame = await read_decision_frame(log, last)
        if frame.cycle == number:
            return await _add_timestamps(log, StreamPositions(last, frame.based_on))
    newest = (await read_decision_frame(log, ends.decisions)).cycle if ends.decisions else 0
    error = NoSuchMoment if last or not ends.decisions else BeforeLog
    raise error(f"there is no cycle {number}: the latest is {newest}")


async def _resolve_observation(
    log: EventLog, number: int, ends: StreamPositions
) -> ResolvedPointInTime:
    await _check_sequence(log, Stream.OBSERVATIONS, number, ends, "observation")
    last = await find_last_sequence(log, Stream.DECISIONS, ends, _decode_based_on, number - 1)
    return await _add_timestamps(log, StreamPositions(last, number))


async def _check_sequence(
    log: EventLog, stream: Stream, number: int, ends: StreamPositions, noun: str
) -> None:
    """Raise `BeforeLog` or `NoSuchMoment` unless the stream contains this sequence."""
    first, last = (await log.info(stream)).first, ends.get_sequence(stream)
    if not first <= number <= last:
        available = f"it has {first} to {last}" if last >= first else "it has none"
        error = BeforeLog if number < first else NoSuchMoment
        raise error(f"the log has no {noun} {number}: {available}")


async def _add_timestamps(
    log: EventLog, ends: StreamPositions, time_ns: int = 0
) -> ResolvedPointInTime:
    """Build a `ResolvedPointInTime` from a log position by looking up its timestamps.

    `time_ns` defaults to the time of the newest message up to that position.
    """
    decided_ns = await read_timestamp_ns(log, Stream.DECISIONS, ends.decisions)
    time_ns = time_ns or await read_newest_timestamp_ns(log, ends)
    return ResolvedPointInTime(ends=ends, time_ns=time_ns, decided_ns=decided_ns)


async def read_decision_frame(log: EventLog, sequence: int) -> DecisionFrame:
    """Read and decode the decision frame with this sequence.

    Raises:
        LogLost: The message is missing or cannot be decoded.
        Unavailable: The log cannot be read.
    """
    stored = await log.get(Stream.DECISIONS, sequence)
    if stored is None:
        raise LogLost(f"decision {sequence} is missing from the log")
    return _decode_frame(stored)


def _get_time_ns(stored: StoredMessage) -> int:
    return stored.time_ns


def _decode_based_on(stored: StoredMessage) -> int:
    return _decode_frame(stored).based_on


def _decode_frame(stored: StoredMessage) -> DecisionFrame:
    try:
        return codec.decode_decision(stored.subject, stored.data)[0]
    except BadFrame as error:
        raise LogLost(f"decision {stored.sequence} cannot be read: {error}") from error


def _format_log_time(time_ns: int) -> str:
    return (
        f"{format_clock_time(time_ns, date=True)} UTC" if time_ns else "its beginning: it is empty"
    )
