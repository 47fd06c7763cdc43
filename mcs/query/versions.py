"""Finds the versions of the scheduler and the agents in the log, for `mcs version`."""

from __future__ import annotations

import msgspec

from mcs.errors import BadFrame
from mcs.events import codec, subjects
from mcs.events.decisions import SchedulerClaimed
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.events.observations import ClusterJoined
from mcs.ports import EventLog, StoredMessage, Stream
from mcs.projections.membership import ClusterMember
from mcs.projections.state import State


class SchedulerVersion(msgspec.Struct, frozen=True, kw_only=True):
    """The version of the scheduler that became active last.

    Attributes:
        version: The version of mcs, or "" if the scheduler's `SchedulerClaimed` event is no longer
            in the log.
        schema: The activated event schema.
        rules: The activated version of the scheduling rules.
    """

    version: str
    schema: int
    rules: int


class AgentVersion(msgspec.Struct, frozen=True, kw_only=True):
    """The version of the agent that joined last for a cluster.

    Attributes:
        version: The version of mcs, or "" if the agent's `ClusterJoined` event is no longer in the
            log.
        schema: The event schema of the agent's newest frame, or None if the log has no such frame.
        kubernetes: The version of the cluster's API server.
    """

    cluster: str
    version: str
    schema: int | None
    kubernetes: str


class FederationVersions(msgspec.Struct, frozen=True, kw_only=True):
    """The versions of all components. `scheduler` is None if no scheduler has ever been active."""

    scheduler: SchedulerVersion | None
    agents: list[AgentVersion]


async def read_versions(log: EventLog, state: State) -> FederationVersions:
    """Read the versions of the scheduler and the agents that are current in `state`."""
    scheduler = None
    if state.term:
        version = await _read_scheduler_version(log, state)
        scheduler = SchedulerVersion(version=version, schema=state.schema, rules=state.rules)
    members = sorted(state.membership.members.items())
    agents = [await _read_agent_version(log, member) for _, member in members if not member.removed]
    return FederationVersions(scheduler=scheduler, agents=agents)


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


async def _read_agent_version(log: EventLog, member: ClusterMember) -> AgentVersion:
    subject = subjects.observation(member.name, subjects.CLUSTER)
    newest = _decode_observation_frame(await log.last(Stream.OBSERVATIONS, subject))
    # `member.epoch` is the sequence number of the message with the agent's `ClusterJoined` event,
    # which contains the agent's version.
    join = _decode_observation_frame(await log.get(Stream.OBSERVATIONS, member.epoch))
    events = join.events if join else ()
    return AgentVersion(
        cluster=member.name,
        version=next((each.version for each in events if isinstance(each, ClusterJoined)), ""),
        schema=newest.schema if newest else None,
        kubernetes=member.version,
    )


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
