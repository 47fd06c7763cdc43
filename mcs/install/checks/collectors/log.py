"""Reads the log for ``mcs check``."""

from __future__ import annotations

from mcs.errors import BadFrame, LogLost
from mcs.events import codec, subjects
from mcs.events.frames import SCHEMA
from mcs.install.checks.federation import LogFacts
from mcs.log.reader import Ends, fold, stored_at
from mcs.log.starting_state import starting_state
from mcs.ports import EventLog, Snapshots, Stream
from mcs.projections.state import State


async def read_log(log: EventLog, snapshots: Snapshots | None, now_s: float) -> LogFacts:
    """The present state; ``now_s``: the time by the server's clock. Raises Unavailable."""
    try:
        ends = await Ends.of(log)
        state = await starting_state(log, snapshots, ends, State, whole=False)
        await fold(log, state, ends)
    except LogLost as error:
        return LogFacts(error=str(error))
    decided_ns = await stored_at(log, Stream.DECISIONS, ends.decisions)
    return LogFacts(state=state, silent_s=now_s - decided_ns / 1e9 if decided_ns else None)


async def agent_schema(log: EventLog, cluster: str) -> int:
    """The schema of the events that a cluster's agent writes. Raises LogError."""
    last = await log.last(Stream.OBSERVATIONS, subjects.observation(cluster, subjects.CLUSTER))
    try:
        return codec.decode_observation(last.subject, last.data)[0].schema if last else SCHEMA
    except BadFrame:
        return SCHEMA
