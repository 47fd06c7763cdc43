"""Removes from a pod's history the decisions that compactions only repeat.

A busy federation compacts its log many times during the life of a long-running pod.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from mcs.events.decisions import PlacementRestated, PodDeferred, PodPlaced
from mcs.text.log_lines import LogLine


def is_restatement(line: LogLine) -> bool:
    """Return whether a compaction wrote the line's event to repeat a placement or a deferral."""
    event = line.event
    if isinstance(event, PodDeferred):
        return event.is_restated
    return isinstance(event, PlacementRestated)


def drop_restatements(lines: Iterable[LogLine]) -> Iterator[LogLine]:
    """Yield the lines without restatements, except for the first one of a trimmed placement."""
    placements = set[str]()
    for line in lines:
        event = line.event
        if isinstance(event, PodPlaced | PlacementRestated) and event.placement not in placements:
            placements.add(event.placement)
            yield line
        elif not is_restatement(line):
            yield line
