"""The data of ``mcs status``: clusters, and running, waiting and stuck pods.

Ages are seconds at ``now_s``, including the time since the newest observation.
"""

from __future__ import annotations

from collections.abc import Mapping
from types import MappingProxyType
from typing import Final

import msgspec

from mcs.decisions.capacity.selection import Selection
from mcs.events.checkpoints import Checkpoint
from mcs.events.decisions import Policy, Verdict
from mcs.events.forecasts import Forecast
from mcs.projections.membership import Member
from mcs.projections.proxy import Proxy
from mcs.projections.state import Skipped, State
from mcs.quantities import CPU, MEMORY
from mcs.query.status.stuck_pods import Stuck, stuck_things
from mcs.text.cluster_verdicts import explained
from mcs.text.phrases import plain

SILENT_S: Final = 10.0
"""The active scheduler appends every five seconds at least; after so long without a decision, none
is active.
"""
EXPLAINED_MOST: Final = 1000
"""Waiting pods whose verdicts are computed; the others show those of their last deferral."""


class ClusterRow(msgspec.Struct, frozen=True, kw_only=True):
    """One cluster. ``states``: ``ok``, or what is wrong."""

    name: str
    roles: tuple[str, ...]
    states: tuple[str, ...]
    nodes: int
    ready: int
    free: dict[str, int]
    total: dict[str, int]
    heard_s: float
    kubernetes: str
    epoch: int


class WaitingRow(msgspec.Struct, frozen=True, kw_only=True):
    """A waiting pod. ``reasons``: by cluster, as text; ``gates``: its open scheduling gates;
    ``forecast``: when it starts, for the first ones.
    """

    source: str
    namespace: str
    name: str
    uid: str
    created: str
    requests: dict[str, int]
    priority: int
    gates: tuple[str, ...]
    reasons: dict[str, str]
    verdicts: dict[str, Verdict]
    forecast: Forecast | None = None


class RunningRow(msgspec.Struct, frozen=True, kw_only=True):
    """The running pods of one source in one target, by phase."""

    source: str
    target: str
    count: int
    phases: dict[str, int]


class SchedulerRow(msgspec.Struct, frozen=True, kw_only=True):
    """The scheduler. ``silent_s``: seconds since its last decision, None without any."""

    term: int
    cycle: int
    rules: int
    policy: Policy
    silent_s: float | None

    @property
    def active(self) -> bool:
        """Whether a scheduler is active."""
        return self.silent_s is not None and self.silent_s < SILENT_S


class Overview(msgspec.Struct, frozen=True, kw_only=True):
    """The output of ``mcs status``, with the position and the digest of the state."""

    clusters: tuple[ClusterRow, ...]
    waiting: tuple[WaitingRow, ...]
    running: tuple[RunningRow, ...]
    stuck: tuple[Stuck, ...]
    skipped: dict[str, Skipped]
    scheduler: SchedulerRow
    observation: int
    decision: int
    digest: str
    checkpoint: str
    behind_s: float


def overview(
    state: State,
    *,
    now_s: float,
    decided_ns: int = 0,
    forecasts: Mapping[str, Forecast] = MappingProxyType({}),
) -> Overview:
    """The overview of a state; ``decided_ns`` is the time of the last decision folded;
    ``forecasts``: of waiting pods, by uid.
    """
    behind_s = max(0.0, now_s - state.now_ns / 1e9) if state.now_ns else 0.0
    members = [state.membership.members[name] for name in sorted(state.membership.members)]
    return Overview(
        clusters=tuple(_cluster(state, member, behind_s) for member in members),
        waiting=_waiting(state, forecasts),
        running=_running(state),
        stuck=stuck_things(state),
        skipped=dict(sorted(state.skipped.items())),
        scheduler=SchedulerRow(
            term=state.term,
            cycle=state.cycle,
            rules=state.rules,
            policy=state.policy,
            silent_s=max(0.0, now_s - decided_ns / 1e9) if decided_ns else None,
        ),
        observation=state.observed.sequence,
        decision=state.decided.sequence,
        digest=state.digest(),
        checkpoint=str(Checkpoint(decided=state.decided, observed=state.observed)),
        behind_s=behind_s,
    )


def _cluster(state: State, member: Member, behind_s: float) -> ClusterRow:
    nodes = state.inventory.nodes.get(member.name, {})
    total = {CPU: 0, MEMORY: 0}
    free = {CPU: 0, MEMORY: 0}
    for name, node in nodes.items():
        used = state.inventory.used(member.name, name)
        for resource in (CPU, MEMORY):
            total[resource] += node.allocatable.get(resource, 0)
            if node.ready and not node.cordoned:
                left = node.allocatable.get(resource, 0) - used.get(resource, 0)
                free[resource] += max(0, left)
    return ClusterRow(
        name=member.name,
        roles=member.roles,
        states=states_of(state, member),
        nodes=len(nodes),
        ready=sum(node.ready for node in nodes.values()),
        free=free,
        total=total,
        heard_s=(state.elapsed_ms - member.last_seen_ms) / 1000 + behind_s,
        kubernetes=member.version,
        epoch=member.epoch,
    )


def states_of(state: State, member: Member) -> tuple[str, ...]:
    """A cluster's states: ``ok``, or what is wrong."""
    if member.removed:
        return ("removed",)
    words = []
    if member.conflicting_uid:
        words.append("name conflict: another cluster uses this name")
    if member.removing:
        words.append("being removed")
    if member.lost:
        words.append("lost")
    if member.left:
        words.append("left")
    if member.cordoned:
        words.append("cordoned")
    cordons = sorted(name for name, cordoned in member.cordons.items() if cordoned)
    words += [f"virtual node for {name} cordoned" for name in cordons]
    broken = [channel for name, channel in state.membership.broken() if name == member.name]
    if broken:
        words.append(f"waiting for a resync ({', '.join(broken)})")
    elif not member.current:
        words.append("capacity unknown")
    return tuple(words) or ("ok",)


def waiting_proxies(state: State) -> list[Proxy]:
    """The proxies that wait to be placed, in the order of the queue; then those behind gates."""
    queue = [state.backlog.proxies[uid] for _, _, uid in state.backlog.queue.waiting]
    gated = [proxy for proxy in state.backlog.proxies.values() if proxy.gated]
    return [*queue, *sorted(gated, key=lambda proxy: proxy.order)]


def _waiting(state: State, forecasts: Mapping[str, Forecast]) -> tuple[WaitingRow, ...]:
    choosing = Selection(state, apart=True)
    rows = []
    for number, proxy in enumerate(waiting_proxies(state)):
        verdicts: dict[str, Verdict] = proxy.deferred or {}
        reasons: dict[str, str] = {}
        if number < EXPLAINED_MOST and not proxy.closed_gates:
            each = explained(state, choosing, proxy)
            verdicts = {row.cluster: row.verdict for row in each}
            reasons = {row.cluster: plain(row.words) for row in each}
        row = _row(proxy, reasons, verdicts)
        rows.append(msgspec.structs.replace(row, forecast=forecasts.get(proxy.uid)))
    return tuple(rows)


def _row(proxy: Proxy, reasons: dict[str, str], verdicts: dict[str, Verdict]) -> WaitingRow:
    return WaitingRow(
        source=proxy.source,
        namespace=proxy.namespace,
        name=proxy.name,
        uid=proxy.uid,
        created=proxy.created,
        requests=proxy.requests,
        priority=proxy.priority,
        gates=proxy.closed_gates,
        reasons=reasons,
        verdicts=verdicts,
    )


def _running(state: State) -> tuple[RunningRow, ...]:
    phases: dict[tuple[str, str], dict[str, int]] = {}
    for placement in state.ledger.placements.values():
        if placement.live and placement.decided and not placement.phase.ended:
            row = phases.setdefault((placement.source, placement.target), {})
            row[placement.phase] = row.get(placement.phase, 0) + 1
    return tuple(
        RunningRow(source=source, target=target, count=sum(row.values()), phases=row)
        for (source, target), row in sorted(phases.items())
    )
