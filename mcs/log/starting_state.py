"""Chooses the state from which a command starts to fold the log: a snapshot or an empty state.

A trimmed log can only be folded from a base snapshot (see `mcs.scheduler.retention`). A command
that needs only the current state starts from the newest snapshot, which is much faster.
"""

from __future__ import annotations

from mcs.log.positions import StreamPositions
from mcs.log.snapshots import find_matching_snapshot
from mcs.ports import EventLog, Snapshots, Stream
from mcs.projections.state import State


async def load_starting_state(
    log: EventLog, snapshots: Snapshots | None, end_position: StreamPositions, *, whole: bool
) -> State:
    """Return a snapshot's state or an empty state, from which to fold the log up to a position.

    Args:
        log: The log that will be folded.
        snapshots: The snapshot store, if there is one.
        end_position: The position that the caller wants to reach.
        whole: If true, return the state at the beginning of the log, so that the caller sees every
            message. Otherwise, return the newest usable snapshot before `end_position`.

    Raises:
        LogLost, NewerFormat: The log was trimmed, and no usable snapshot covers the trimmed part.
        Unavailable: The log cannot be read, or it was trimmed and the snapshots cannot be read.
    """
    infos = {stream: await log.info(stream) for stream in Stream}
    last_trimmed = infos[Stream.DECISIONS].first - 1
    if whole and all(info.first == 1 for info in infos.values()):
        return State()

    def wanted(decided: int) -> bool:
        # A position before the first remaining decision can only be reached from the base snapshot.
        is_base = decided == last_trimmed
        return is_base or (not whole and last_trimmed < decided < end_position.decisions)

    snapshot = await find_matching_snapshot(snapshots, log, infos, wanted=wanted)
    return snapshot[1] if snapshot is not None else State()
