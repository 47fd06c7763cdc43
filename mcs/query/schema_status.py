"""Finds out whether the scheduler holds an event schema, and whether a rollback is possible."""

from __future__ import annotations

import msgspec

from mcs.errors import BadFrame
from mcs.events import codec, subjects
from mcs.events.held_schemas import describe_held_schema
from mcs.ports import EventLog, Stream
from mcs.projections.state import State


class SchemaStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The event schemas of a log and of its scheduler.

    Attributes:
        active: The activated schema, or 0 if no scheduler has ever been active.
        supported: The newest schema that the scheduler supports, or 0 if the log does not show it.
        base: The schema of the snapshot that replaces the trimmed events, or 0 if there is none.
    """

    active: int = 0
    supported: int = 0
    base: int = 0

    @property
    def is_held(self) -> bool:
        """Whether the scheduler has activated an older schema than it supports."""
        return 0 < self.active < self.supported

    @property
    def can_roll_back(self) -> bool:
        """Whether a schema is held, and the release of that schema can read the whole log."""
        return self.is_held and self.base <= self.active

    def describe_hold(self) -> str:
        """Describe the held schema, and say whether its release can read the log."""
        text = describe_held_schema(self.active)
        if self.can_roll_back:
            return f"{text}. You can roll back to the release with schema {self.active}"
        return (
            f"{text}. You cannot roll back yet, because the log starts with a snapshot of schema "
            f"{self.base}: wait until the scheduler trims that snapshot, or run `mcs erase`"
        )


async def read_schema_status(log: EventLog, state: State) -> SchemaStatus:
    """Read the schemas of a log whose current state is `state`."""
    return SchemaStatus(
        active=state.schema,
        supported=await _read_supported_schema(log),
        base=await _read_base_schema(log),
    )


async def _read_supported_schema(log: EventLog) -> int:
    tick = await log.last(Stream.OBSERVATIONS, subjects.TICKS)
    try:
        return codec.decode_observation(tick.subject, tick.data)[0].schema if tick else 0
    except BadFrame:
        return 0


async def _read_base_schema(log: EventLog) -> int:
    first = (await log.info(Stream.DECISIONS)).first
    # A trimmed log starts with the cycle in which the scheduler saved the base snapshot. The frame
    # and the snapshot have the same schema, and the frame is much smaller.
    stored = await log.get(Stream.DECISIONS, first) if first > 1 else None
    try:
        return codec.decode_decision(stored.subject, stored.data)[0].schema if stored else 0
    except BadFrame:
        return 0
