"""Loss detection by what the two streams name of each other.

A decision names the last observation that it was based on, and a tick of the clock the last
decision. Where a named message is missing, the log lost acknowledged messages. Only schedulers
write either; heartbeats of agents name decisions, too, but one member must not stop all others.
"""

from __future__ import annotations

import contextlib

from mcs.errors import REMEDY, BadFrame, LogLost
from mcs.events import codec, subjects
from mcs.events.event import LogPosition
from mcs.events.frames import digest
from mcs.events.observations import Ticked
from mcs.ports import EventLog, Stored, Stream


async def check_based_on(log: EventLog, decision: Stored | None, observed: int) -> None:
    """Check that the observations that a decision was based on are there: OBSERVATIONS ends at
    ``observed``. A foreign decision, which may claim anything, does not count: the one before it on
    its subject is not the one that it names (ADR 0031).

    Raises:
        LogLost: they are not.
        Unavailable: the log does not answer.
    """
    if decision is None:
        return
    try:
        frame, _ = codec.decode_decision(decision.subject, decision.data)
    except BadFrame:
        return
    named = frame.previous_on_subject
    if frame.based_on <= observed or not named.sequence:
        return
    before = await log.get(Stream.DECISIONS, named.sequence, decision.subject)
    if before is not None and digest(before.subject, before.data) == named.digest:
        raise LogLost(
            f"OBSERVATIONS ends at {observed}, but decision {decision.sequence} was based on "
            f"{frame.based_on}: acknowledged observations are lost; {REMEDY}"
        )


async def check_decision(log: EventLog, known: LogPosition, who: str) -> None:
    """Check that a decision is in the log; ``who`` has read it. Raises LogLost, Unavailable."""
    if known.sequence <= 0:
        return
    stored = await log.get(Stream.DECISIONS, known.sequence)
    if stored is None and known.sequence < (await log.info(Stream.DECISIONS)).first:
        return  # it was trimmed
    if stored is None or digest(stored.subject, stored.data) != known.digest:
        raise LogLost(
            f"{who} decision {known.sequence} ({known.digest}), which is not in DECISIONS: the "
            f"log lost acknowledged decisions; {REMEDY}"
        )


async def check_ticks(log: EventLog) -> None:
    """Check that the decision which the clock's last tick names is in the log.

    Raises:
        LogLost: it is missing, or is another.
        Unavailable: the log does not answer.
    """
    stored = await log.last(Stream.OBSERVATIONS, subjects.TICKS)
    if stored is None:
        return
    with contextlib.suppress(BadFrame):
        frame, _ = codec.decode_observation(stored.subject, stored.data)
        for event in frame.events:
            if isinstance(event, Ticked):
                await check_decision(log, event.decision, "a scheduler had appended")
