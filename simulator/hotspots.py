"""Hotspots, which move the items of a plan close together in time and shorten some of them.

Some bugs only show when two things happen within a second, for example when a removed cluster
returns before the next cycle. With evenly distributed times, only one plan in thousands would
contain such a pair.
"""

from __future__ import annotations

from collections.abc import Sequence
from random import Random
from typing import Any, Final, TypeVar

import msgspec

from simulator.plan import Fault, Operation

Item = TypeVar("Item", Operation, Fault)

_MOVE_RATE: Final = 0.7
"""Probability that an item is moved to a hotspot."""
_MEAN_DELAY_S: Final = 0.7
"""Mean delay between a hotspot and an item that was moved to it."""
_SHORTEN_RATE: Final = 0.5
"""Probability that the duration of a moved item is shortened."""
_DURATION_FIELDS: Final = ("for_s", "down_s")


class Hotspots:
    """One to three points in time in the fault phase, around which plan items are concentrated."""

    def __init__(self, random: Random, fault_phase_s: float) -> None:
        self._random, self._latest_s = random, fault_phase_s * 0.95
        self._times_s = [
            random.uniform(4, fault_phase_s * 0.8) for _ in range(random.randint(1, 3))
        ]

    def gather(self, items: Sequence[Item]) -> list[Item]:
        """Return the items, with most of them moved to a time shortly after a hotspot."""
        return [self._move(item) if self._draw_chance(_MOVE_RATE) else item for item in items]

    def _move(self, item: Item) -> Item:
        random = self._random
        at_s = random.choice(self._times_s) + random.expovariate(1 / _MEAN_DELAY_S)
        changes: dict[str, Any] = {"at_s": round(min(at_s, self._latest_s), 2)}
        for name in _DURATION_FIELDS:
            if hasattr(item, name) and self._draw_chance(_SHORTEN_RATE):
                changes[name] = round(getattr(item, name) * random.uniform(0.02, 0.3), 2)
        return msgspec.structs.replace(item, **changes)

    def _draw_chance(self, rate: float) -> bool:
        return self._random.random() < rate
