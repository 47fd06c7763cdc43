"""The state from which a command folds the log: a snapshot, or nothing for a whole log.

A trimmed log begins at a base (``mcs.scheduler.retention``), without which it cannot be
folded. For the present state, the newest snapshot is enough, and much faster.
"""

from __future__ import annotations

from mcs.log.reader import Ends
from mcs.log.snapshots import fitting
from mcs.ports import EventLog, Snapshots, Stream
from mcs.projections.state import State


async def starting_state(
    log: EventLog, snapshots: Snapshots | None, ends: Ends, *, whole: bool
) -> State:
    """A state before ``ends``. ``whole``: the one with which the log begins, so that all of it can
    be folded; else the newest.

    Raises:
        LogLost, NewerFormat: the log was trimmed, and no snapshot of the state there can be used.
        Unavailable: the log cannot be read, or it was trimmed and the snapshots cannot.
    """
    infos = {stream: await log.info(stream) for stream in Stream}
    before = infos[Stream.DECISIONS].first - 1
    if whole and all(info.first == 1 for info in infos.values()):
        return State()

    def wanted(decided: int) -> bool:
        return decided == before if whole else before <= decided < ends.decisions

    found = await fitting(snapshots, log, infos, wanted=wanted)
    return found[1] if found is not None else State()
