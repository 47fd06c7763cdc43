"""Reads the log for `mcs check`."""

from __future__ import annotations

from mcs.errors import LogLost
from mcs.install.checks.federation import EventLogHealthData
from mcs.query.history import History
from mcs.query.schema_status import read_schema_status


async def collect_event_log_health_data(history: History, now_s: float) -> EventLogHealthData:
    """Read the current state of the federation, and the age of the last decision.

    Args:
        history: The log to read.
        now_s: The current Unix time by the clock of the NATS server.

    Raises:
        Unavailable: NATS does not respond.
    """
    try:
        present = await history.locate()
        state = await history.at(present)
    except LogLost as error:
        return EventLogHealthData(error=str(error))
    last_decision_age_s = now_s - present.decided_ns / 1e9 if present.decided_ns else None
    schemas = await read_schema_status(history.reader.log, state)
    return EventLogHealthData(state=state, last_decision_age_s=last_decision_age_s, schemas=schemas)
