"""Encodes a whole state for snapshots, so that a scheduler can start without folding the whole log.

A restored state is identical to the folded one: same digest, same order of entries, same later
decisions (invariant I3). Orders and indexes are dumped where they cannot be rebuilt exactly, and
digests are computed again. The format is JSON, which holds integers of any size.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.errors import BadSnapshot
from mcs.events.decisions import Policy
from mcs.events.event import LogPosition
from mcs.projections.backlog import BacklogDump
from mcs.projections.backoff import BackoffTable
from mcs.projections.compaction import CompactionProgress
from mcs.projections.inventory_dump import InventoryDump
from mcs.projections.ledger import LedgerDump
from mcs.projections.membership import ClusterMember
from mcs.projections.objects import ObjectsDump
from mcs.projections.run_history import PastRuns
from mcs.projections.state import Skipped, State

_SAME: Final = (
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
)
"""Fields of ``State`` that are dumped as they are."""


class _Dump(msgspec.Struct, kw_only=True):
    """A state. Later fields need a default."""

    membership: list[ClusterMember]
    inventory: InventoryDump
    objects: ObjectsDump
    backlog: BacklogDump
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
    skipped: dict[str, Skipped]
    observed: LogPosition
    decided: LogPosition
    tip: str
    foreign: str
    lasts: dict[str, LogPosition]
    rests: BackoffTable = msgspec.field(default_factory=BackoffTable)
    outdated: bool = False
    history: list[PastRuns] = []


_encoder = msgspec.json.Encoder()
_decoder = msgspec.json.Decoder(_Dump)


def dump(state: State) -> bytes:
    """Encode a state, between two cycles."""
    return _encoder.encode(
        _Dump(
            membership=state.membership.dump(),
            inventory=state.inventory.dump(),
            objects=state.objects.dump(),
            backlog=state.backlog.dump(),
            history=state.history.dump(),
            ledger=state.ledger.dump(),
            commands=list(state.commands),
            **{name: getattr(state, name) for name in _SAME},
        )
    )


def restore(data: bytes) -> State:
    """Decode a state that `dump` encoded.

    Raises:
        BadSnapshot: these bytes are not a state of this version.
    """
    try:
        dumped = _decoder.decode(data)
    except (msgspec.DecodeError, UnicodeDecodeError) as error:
        raise BadSnapshot(f"it holds no state: {error}") from error
    state = State()
    state.membership.restore(dumped.membership)
    state.inventory.restore(dumped.inventory)
    state.objects.restore(dumped.objects)
    state.ledger.restore(dumped.ledger)
    state.backlog.restore(dumped.backlog, dumped.elapsed_ms)
    state.history.restore(dumped.history)
    state.commands = dict.fromkeys(dumped.commands)
    for name in _SAME:
        setattr(state, name, getattr(dumped, name))
    return state
