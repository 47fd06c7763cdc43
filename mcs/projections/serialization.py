"""Serializes the complete state, so that a scheduler can start without folding the whole log.

A restored state is identical to the folded state. It has the same digest and the same order of
entries, and leads to the same decisions (invariant I3). Orderings and indexes are stored if they
cannot be rebuilt exactly, and digests are recomputed. The format is JSON, because it can represent
integers of any size.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.errors import BadSnapshot
from mcs.events.decisions import NodesReserved, Policy
from mcs.events.event import LogPosition
from mcs.projections.backlog import ProxyTableDump
from mcs.projections.backoff import BackoffTable
from mcs.projections.compaction import CompactionProgress
from mcs.projections.group_records import GroupRecordsDump
from mcs.projections.inventory_dump import InventoryDump
from mcs.projections.ledger import LedgerDump
from mcs.projections.lifetimes import LifetimesDump, PodLifetimes
from mcs.projections.membership import ClusterMember
from mcs.projections.objects import ObjectsDump
from mcs.projections.proxy import Backoff
from mcs.projections.run_history import WorkloadPastRuns
from mcs.projections.state import SkippedEventStatistics, State

_PLAIN_FIELDS: Final = (
    *(
        "policy",
        "rules",
        "schema",
        "term",
        "claim",
        "cycle",
        "now_ns",
        "elapsed_ms",
        "longest_gap_ms",
        "compaction",
    ),
    *("skipped", "observed", "decided", "tip", "foreign", "lasts", "rests", "outdated"),
    "failed_gangs",
    "node_reservations",
    "last_cycle_ms",
    "exempted_ms",
    "exempted_uids",
    "scheduler_build",
)
"""The attributes of `State` that are serialized without conversion."""


class _StateDump(msgspec.Struct, kw_only=True):
    """The serialized form of a state. New fields need a default, so that old snapshots load."""

    membership: list[ClusterMember]
    inventory: InventoryDump
    objects: ObjectsDump
    backlog: ProxyTableDump
    ledger: LedgerDump
    commands: list[str]
    policy: Policy
    rules: int
    schema: int
    term: int
    claim: str
    cycle: int
    now_ns: int
    elapsed_ms: int
    longest_gap_ms: int
    compaction: CompactionProgress
    skipped: dict[str, SkippedEventStatistics]
    observed: LogPosition
    decided: LogPosition
    tip: str
    foreign: str
    lasts: dict[str, LogPosition]
    rests: BackoffTable = msgspec.field(default_factory=BackoffTable)
    outdated: bool = False
    failed_gangs: dict[str, dict[str, Backoff]] = {}
    node_reservations: dict[str, NodesReserved] = {}
    last_cycle_ms: int = 0
    exempted_ms: dict[str, int] = {}
    exempted_uids: dict[str, list[str]] = {}
    scheduler_build: str = ""
    history: list[WorkloadPastRuns] = []
    groups: GroupRecordsDump = msgspec.field(default_factory=GroupRecordsDump)
    lifetimes: LifetimesDump = msgspec.field(default_factory=LifetimesDump)


_encoder = msgspec.json.Encoder()
_decoder = msgspec.json.Decoder(_StateDump)


def serialize_state(state: State) -> bytes:
    """Encode a state as JSON. The state must be between two cycles."""
    return _encoder.encode(
        _StateDump(
            membership=state.membership.dump(),
            inventory=state.inventory.dump(),
            objects=state.objects.dump(),
            backlog=state.backlog.dump(),
            groups=state.groups.dump(),
            history=state.history.dump(),
            lifetimes=state.lifetimes.dump(),
            ledger=state.ledger.dump(),
            commands=list(state.commands),
            **{name: getattr(state, name) for name in _PLAIN_FIELDS},
        )
    )


def deserialize_state(data: bytes) -> State:
    """Decode a state that `dump` encoded.

    Raises:
        BadSnapshot: The data is not a state that this version can read.
    """
    try:
        dumped = _decoder.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise BadSnapshot(f"the snapshot does not contain a valid state: {error}") from error
    state = State()
    state.membership.restore(dumped.membership)
    state.inventory.restore(dumped.inventory)
    state.objects.restore(dumped.objects)
    state.ledger.restore(dumped.ledger)
    state.backlog.restore(dumped.backlog, dumped.elapsed_ms)
    state.groups.restore(dumped.groups)
    state.history.restore(dumped.history)
    state.lifetimes = PodLifetimes(dumped.lifetimes)
    state.commands = dict.fromkeys(dumped.commands)
    for name in _PLAIN_FIELDS:
        setattr(state, name, getattr(dumped, name))
    return state
