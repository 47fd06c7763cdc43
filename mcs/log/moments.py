"""Finds the moment that ``--at`` names: a position in each of the two streams.

    a time     everything that was stored by then, but for an unfinished cycle
    dec:45     after the cycle of decision 45, with the observations that it was based on
    cycle:45   the same, by the cycle's number
    obs:678    after observation 678, and after every cycle that was based on an earlier one

Positions are found by binary search, since times, cycles and ``based_on`` only grow: some forty
reads in a log of a million messages.
"""

from __future__ import annotations

import re
from enum import StrEnum
from typing import Final

import msgspec

from mcs.errors import BadFrame, BadSettings, BeforeLog, LogLost, NoSuchMoment
from mcs.events import codec
from mcs.events.frames import DecisionFrame
from mcs.log.reader import Ends, last_where, newest_ns, stored_at
from mcs.ports import EventLog, Stored, Stream
from mcs.text.amounts import format_clock_time, parse_since_ns

_NUMBERED: Final = re.compile(r"(dec|cycle|obs)[: ]\s*(\d{1,19})\Z")


class MomentKind(StrEnum):
    """Ways to name a moment."""

    TIME = "time"
    DECISION = "dec"
    CYCLE = "cycle"
    OBSERVATION = "obs"


class MomentQuery(msgspec.Struct, frozen=True):
    """The moment to find; ``number`` is Unix nanoseconds, or a sequence, or a cycle."""

    by: MomentKind
    number: int


class Moment(msgspec.Struct, frozen=True, kw_only=True):
    """A position in both streams. ``time_ns`` is "now" for ages (Unix, nanoseconds), ``decided_ns``
    the time of the last decision before it, 0 if there is none.
    """

    ends: Ends
    time_ns: int
    decided_ns: int


def parse_moment(text: str, now_s: float) -> MomentQuery | None:
    """Parse ``--at``; None, if it is empty, means now.

    Raises:
        BadSettings: it names no moment.
    """
    if not text.strip():
        return None
    if found := _NUMBERED.match(text.strip()):
        return MomentQuery(MomentKind(found[1]), int(found[2]))
    try:
        return MomentQuery(MomentKind.TIME, parse_since_ns(text, now_s))
    except BadSettings as error:
        raise BadSettings(f"{error}, or a position: dec:45, cycle:45 or obs:678") from None


async def find(log: EventLog, asked: MomentQuery | None, ends: Ends, now_s: float) -> Moment:
    """Find a moment; ``ends`` are the present ends of both streams.

    Raises:
        BeforeLog: before the log's head.
        NoSuchMoment: in the future, or beyond the log's end.
        LogLost: a decision on the way cannot be read.
        Unavailable: the log cannot be read.
    """
    if asked is None:
        return await _moment(log, ends, int(now_s * 1e9))
    match asked.by:
        case MomentKind.TIME:
            return await _at_time(log, asked.number, ends, now_s)
        case MomentKind.DECISION:
            return await _at_decision(log, asked.number, ends)
        case MomentKind.CYCLE:
            return await _at_cycle(log, asked.number, ends)
        case MomentKind.OBSERVATION:
            return await _at_observation(log, asked.number, ends)


async def _at_time(log: EventLog, time_ns: int, ends: Ends, now_s: float) -> Moment:
    newest = await newest_ns(log, ends)
    if time_ns > max(newest, int(now_s * 1e9)):
        when = format_clock_time(time_ns, date=True)
        raise NoSuchMoment(f"{when} UTC is in the future: the log ends at {_shown(newest)}")
    decision = await last_where(log, Stream.DECISIONS, ends, lambda s: s.time_ns <= time_ns)
    observed = await last_where(log, Stream.OBSERVATIONS, ends, lambda s: s.time_ns <= time_ns)
    if decision and (frame := await frame_at(log, decision)).index + 1 < frame.count:
        decision -= frame.index + 1  # the rest of its cycle was stored later: not landed yet
    if decision:
        # The clocks of two streams' servers may differ by some milliseconds.
        observed = max(observed, (await frame_at(log, decision)).based_on)
    if not decision and not observed:
        oldest = [await stored_at(log, stream, (await log.info(stream)).first) for stream in Stream]
        begins = _shown(min((each for each in oldest if each), default=0))
        raise BeforeLog(
            f"{format_clock_time(time_ns, date=True)} UTC is before the log begins, at {begins}"
        )
    return await _moment(log, Ends(decision, observed), time_ns)


async def _at_decision(log: EventLog, number: int, ends: Ends) -> Moment:
    await _check(log, Stream.DECISIONS, number, ends, "decision")
    frame = await frame_at(log, number)
    last = min(number + frame.count - 1 - frame.index, ends.decisions)
    return await _moment(log, Ends(last, frame.based_on))


async def _at_cycle(log: EventLog, number: int, ends: Ends) -> Moment:
    last = await last_where(log, Stream.DECISIONS, ends, lambda s: _decoded(s).cycle <= number)
    if last:
        frame = await frame_at(log, last)
        if frame.cycle == number:
            return await _moment(log, Ends(last, frame.based_on))
    newest = (await frame_at(log, ends.decisions)).cycle if ends.decisions else 0
    error = NoSuchMoment if last or not ends.decisions else BeforeLog
    raise error(f"there is no cycle {number}: the latest is {newest}")


async def _at_observation(log: EventLog, number: int, ends: Ends) -> Moment:
    await _check(log, Stream.OBSERVATIONS, number, ends, "observation")
    last = await last_where(log, Stream.DECISIONS, ends, lambda s: _decoded(s).based_on < number)
    return await _moment(log, Ends(last, number))


async def _check(log: EventLog, stream: Stream, number: int, ends: Ends, word: str) -> None:
    """Check that the log has a message. Raises NoSuchMoment."""
    first, last = (await log.info(stream)).first, ends.last(stream)
    if not first <= number <= last:
        holds = f"it has {first} to {last}" if last >= first else "it has none"
        error = BeforeLog if number < first else NoSuchMoment
        raise error(f"the log has no {word} {number}: {holds}")


async def _moment(log: EventLog, ends: Ends, time_ns: int = 0) -> Moment:
    """With the times of its last messages; ``time_ns`` 0 means these."""
    decided_ns = await stored_at(log, Stream.DECISIONS, ends.decisions)
    time_ns = time_ns or await newest_ns(log, ends)
    return Moment(ends=ends, time_ns=time_ns, decided_ns=decided_ns)


async def frame_at(log: EventLog, sequence: int) -> DecisionFrame:
    """The frame of a decision. Raises LogLost, Unavailable."""
    stored = await log.get(Stream.DECISIONS, sequence)
    if stored is None:
        raise LogLost(f"DECISIONS {sequence} is missing")
    return _decoded(stored)


def _decoded(stored: Stored) -> DecisionFrame:
    try:
        return codec.decode_decision(stored.subject, stored.data)[0]
    except BadFrame as error:
        raise LogLost(f"DECISIONS {stored.sequence} cannot be read: {error}") from error


def _shown(time_ns: int) -> str:
    return (
        f"{format_clock_time(time_ns, date=True)} UTC" if time_ns else "its beginning: it is empty"
    )
