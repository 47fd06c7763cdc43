"""Fills an observation frame with encoded events, and stores repeated large constraints once.

The pods of a workload have the same constraints, which can be a hundred times as large as the rest
of a report. The first such report in a frame is complete, and the others refer to its position.
References never leave their frame, so a reader can start at any message of the log.
"""

from __future__ import annotations

from typing import Final, cast

import msgspec

from mcs.events.constraints import LARGE_CONSTRAINTS_BYTES
from mcs.events.features import get_features
from mcs.events.frames import FRAME_BYTES
from mcs.events.observations import Observation, ProxyObserved

_REFERENCE: Final = b'{"affinity":[],"same_as":%d}'
"""The JSON that replaces repeated constraints. `codec.decode_observation` resolves it.

After a rollback, an older scheduler ignores `same_as`. The empty affinity matches no node, so the
pod waits until its agent has reported it again in the older schema.
"""

_encoder = msgspec.json.Encoder()


class FrameContent:
    """The encoded events of one observation frame.

    Attributes:
        schema: The schema version of the frame.
        events: The JSON of each event.
        size: The number of bytes that the events occupy in the frame.
    """

    __slots__ = ("_large_reports", "_positions", "events", "schema", "size")

    def __init__(self, schema: int) -> None:
        self.schema = schema
        self.events: list[msgspec.Raw] = []
        self.size = 0
        # Maps the JSON of large constraints to the position of the first report that contains them.
        # Later reports with equal constraints refer to that position.
        self._positions: dict[bytes, int] = {}
        # The reports with large constraints, by position. A split must encode them again.
        self._large_reports: dict[int, ProxyObserved] = {}

    def add(self, event: Observation) -> bool:
        """Add an event if it fits, and return whether it did. Any event fits an empty frame."""
        encoded, position = _encoder.encode(event), len(self.events)
        if (
            len(encoded) < LARGE_CONSTRAINTS_BYTES
            or not isinstance(event, ProxyObserved)
            or not get_features(self.schema).shared_constraints
            or len(constraints := _encoder.encode(event.constraints)) < LARGE_CONSTRAINTS_BYTES
        ):
            return self._add_encoded(encoded)
        first = self._positions.get(constraints, position)
        if first != position:
            reference = msgspec.Raw(_REFERENCE % first)
            encoded = _encoder.encode(msgspec.structs.replace(event, constraints=reference))
            # Do not keep a copy of the constraints in memory for each queued report.
            shared = self._large_reports[first].constraints
            event = msgspec.structs.replace(event, constraints=shared)
        if not self._add_encoded(encoded):
            return False
        self._positions[constraints] = first
        self._large_reports[position] = event
        return True

    def split(self) -> list[FrameContent]:
        """Split this frame into two halves, or into more parts if a half does not fit a frame."""
        parts = [FrameContent(self.schema)]
        for position, encoded in enumerate(self.get_frame_events()):
            event = self._large_reports.get(position, encoded)
            if position == len(self.events) // 2 or not parts[-1].add(event):
                parts.append(FrameContent(self.schema))
                parts[-1].add(event)
        return parts

    def get_frame_events(self) -> tuple[Observation, ...]:
        """Return the value for `ObservationFrame.events`. Its items are raw JSON, not events."""
        # The cast is safe because msgspec copies `Raw` values into its output unchanged.
        return cast("tuple[Observation, ...]", tuple(self.events))

    def _add_encoded(self, encoded: bytes) -> bool:
        # The extra byte is the comma between two events.
        size = self.size + len(encoded) + 1
        if size > FRAME_BYTES and self.events:
            return False
        self.events.append(msgspec.Raw(encoded))
        self.size = size
        return True
