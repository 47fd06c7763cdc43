"""The size limit of a single decision, which must fit into one message of the log.

Decisions copy data from the reports of agents, and a report of an older agent can nearly fill a
message by itself.
"""

from __future__ import annotations

from collections.abc import Collection
from typing import Final

import msgspec

from mcs.events.decisions import (
    CompactionStarted,
    Decision,
    NodesReleased,
    NodesReserved,
    PlacementRestated,
    PlacementWithdrawn,
    PodPlaced,
    SchedulerHeartbeat,
    Verdict,
)
from mcs.events.frames import FRAME_BYTES
from mcs.events.shortening import (
    SHORTENED_BYTES,
    StructT,
    compute_share,
    measure_encoded_size,
    shorten_fields,
)

LARGE_DECISION_BYTES: Final = 3 * FRAME_BYTES
"""The size above which a decision is shortened."""
_MAX_DECISION_BYTES: Final = 1000 * 1024
"""The default maximum message size of NATS, minus space for the message and frame headers."""

_SHORTENED_FIELDS: Final[dict[type[Decision], tuple[str, ...]]] = {
    PodPlaced: ("victims",),
    PlacementRestated: ("seen", "reason", "message", "gang_failure", "digest"),
    PlacementWithdrawn: ("gang_failure",),
    NodesReserved: ("stalled_nodes",),
    NodesReleased: ("stalled_nodes", "paused_nodes"),
    CompactionStarted: ("erased_by",),
}
"""The fields that are safe to shorten, because they neither identify a pod nor restrict it."""


def shorten_decision(event: Decision) -> Decision | None:
    """Shorten a large decision, or return None if it cannot be made to fit into a message."""
    event = shorten_fields(event, _SHORTENED_FIELDS.get(type(event), ()))
    if isinstance(event, CompactionStarted):
        event = msgspec.structs.replace(event, clusters=_shorten_each(event.clusters))
    if isinstance(event, SchedulerHeartbeat) and event.summary is not None:
        clusters = _shorten_each(event.summary.clusters)
        event = SchedulerHeartbeat(
            summary=msgspec.structs.replace(event.summary, clusters=clusters)
        )
    # A placement gets a lower limit, because later decisions such as `PlacementRestated` repeat its
    # fields and add more. Those decisions must fit into a message too.
    limit = LARGE_DECISION_BYTES if isinstance(event, PodPlaced) else _MAX_DECISION_BYTES
    return event if measure_encoded_size(event) <= limit else None


def shorten_verdicts(verdicts: dict[str, Verdict]) -> dict[str, Verdict]:
    """Shorten the verdicts so that they fit into one frame, without omitting any cluster.

    Call this before comparing the verdicts with the recorded ones. Otherwise they would always
    differ, and every cycle would defer the pod again.
    """
    if measure_encoded_size(verdicts) <= FRAME_BYTES:
        return verdicts
    return dict(zip(verdicts, _shorten_each(verdicts.values()), strict=True))


def _shorten_each(parts: Collection[StructT]) -> tuple[StructT, ...]:
    share = compute_share(parts, SHORTENED_BYTES)
    return tuple(shorten_fields(part, max_bytes=share) for part in parts)
