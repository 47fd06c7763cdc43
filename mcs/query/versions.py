"""Finds the versions of the scheduler and the agents in the log, for `mcs version`."""

from __future__ import annotations

from typing import Any, Final

import msgspec

from mcs.errors import BadFrame, BadSnapshot
from mcs.events import codec, subjects
from mcs.events.decisions import SchedulerClaimed
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.events.observations import ClusterJoined
from mcs.log.snapshot_format import decode_snapshot_header
from mcs.log.snapshots import format_snapshot_name
from mcs.ports import EventLog, Snapshots, StoredMessage, Stream
from mcs.projections.membership import ClusterMember
from mcs.projections.state import State
from mcs.query.schema_status import SchemaStatus, read_schema_status

_MODIFIED_SUFFIX: Final = ".modified"


class BuildVersion(msgspec.Struct, frozen=True, kw_only=True):
    """The version and the commit of a build of mcs.

    Attributes:
        version: The version of mcs, or "" if the event that names it is no longer in the log.
        commit: The Git commit, or "" if it is unknown.
        modified: Whether the source code had uncommitted changes.
    """

    version: str
    commit: str = ""
    modified: bool = False

    def format_build(self) -> str:
        """Return the form that the log stores, such as `0.1.0+e8f8c85a1b2c.modified`."""
        commit = f"+{self.commit}" if self.commit else ""
        return self.version + commit + (_MODIFIED_SUFFIX if self.modified else "")


def parse_build(text: str) -> dict[str, Any]:
    """Split a text such as `0.1.0+e8f8c85a1b2c.modified` into the fields of `BuildVersion`."""
    version, _, label = text.partition("+")
    commit = label.removesuffix(_MODIFIED_SUFFIX)
    return {"version": version, "commit": commit, "modified": commit != label}


class SchedulerVersion(BuildVersion, frozen=True, kw_only=True):
    """The version of the scheduler that became active last.

    Attributes:
        schema: The activated event schema.
        rules: The activated version of the scheduling rules.
        holds_schema: Whether the scheduler supports a newer schema than it has activated.
        can_roll_back: Whether a schema is held, and the release of that schema can read the log.
    """

    schema: int
    rules: int
    holds_schema: bool = False
    can_roll_back: bool = False


class AgentVersion(BuildVersion, frozen=True, kw_only=True):
    """The version of the agent that joined last for a cluster.

    Attributes:
        schema: The event schema of the agent's newest frame, or None if the log has no such frame.
        kubernetes: The version of the cluster's API server.
    """

    cluster: str
    schema: int | None
    kubernetes: str


class FederationVersions(msgspec.Struct, frozen=True, kw_only=True):
    """The versions of all components. `scheduler` is None if no scheduler has ever been active."""

    scheduler: SchedulerVersion | None
    agents: list[AgentVersion]
    schemas: SchemaStatus = SchemaStatus()


async def read_versions(
    log: EventLog, state: State, snapshots: Snapshots | None = None
) -> FederationVersions:
    """Read the versions of the scheduler and the agents that are current in `state`."""
    scheduler = None
    schemas = await read_schema_status(log, state)
    if state.term:
        # The state has the builds only since schema 21.
        build = (
            state.scheduler_build
            or await _read_scheduler_version(log, state)
            or await _read_base_version(log, snapshots)
        )
        scheduler = SchedulerVersion(
            **parse_build(build),
            schema=state.schema,
            rules=state.rules,
            holds_schema=schemas.is_held,
            can_roll_back=schemas.can_roll_back,
        )
    members = sorted(state.membership.members.items())
    agents = [await _read_agent_version(log, member) for _, member in members if not member.removed]
    return FederationVersions(scheduler=scheduler, agents=agents, schemas=schemas)


async def _read_scheduler_version(log: EventLog, state: State) -> str:
    # The scheduler records its version in the `SchedulerClaimed` event, which is in the first frame
    # of its term. Term numbers never decrease along the log, so a binary search finds that frame.
    low, high = (await log.info(Stream.DECISIONS)).first, state.decided.sequence
    while low < high:
        middle = (low + high) // 2
        frame = await _read_decision_frame(log, middle)
        if frame is not None and frame.term >= state.term:
            high = middle
        else:
            low = middle + 1
    frame = await _read_decision_frame(log, low)
    for event in frame.events if frame else ():
        if isinstance(event, SchedulerClaimed) and event.id == state.claim:
            return event.version
    return ""


async def _read_base_version(log: EventLog, snapshots: Snapshots | None) -> str:
    """Return the version that saved the snapshot at the start of a trimmed log, or "".

    If the active scheduler's claim was trimmed, that scheduler has saved the snapshot.
    """
    first = (await log.info(Stream.DECISIONS)).first
    if snapshots is None or first == 1:
        return ""
    try:
        data = await snapshots.load(format_snapshot_name(first - 1, base=True))
        return decode_snapshot_header(data).version
    except BadSnapshot:
        return ""


async def _read_agent_version(log: EventLog, member: ClusterMember) -> AgentVersion:
    subject = subjects.observation(member.name, subjects.CLUSTER)
    newest = _decode_observation_frame(await log.last(Stream.OBSERVATIONS, subject))
    return AgentVersion(
        **parse_build(member.build or await _read_join_version(log, member)),
        cluster=member.name,
        schema=newest.schema if newest else None,
        kubernetes=member.version,
    )


async def _read_join_version(log: EventLog, member: ClusterMember) -> str:
    # `member.epoch` is the sequence number of the message with the agent's `ClusterJoined` event,
    # which contains the agent's version.
    join = _decode_observation_frame(await log.get(Stream.OBSERVATIONS, member.epoch))
    events = join.events if join else ()
    return next((each.version for each in events if isinstance(each, ClusterJoined)), "")


async def _read_decision_frame(log: EventLog, sequence: int) -> DecisionFrame | None:
    stored = await log.get(Stream.DECISIONS, sequence)
    try:
        return codec.decode_decision(stored.subject, stored.data)[0] if stored else None
    except BadFrame:
        return None


def _decode_observation_frame(stored: StoredMessage | None) -> ObservationFrame | None:
    try:
        return codec.decode_observation(stored.subject, stored.data)[0] if stored else None
    except BadFrame:
        return None
