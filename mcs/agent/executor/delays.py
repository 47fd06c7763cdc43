"""Notices when a delegate cannot be created for long, so that its pod can say why, and leave."""

from __future__ import annotations

from typing import Final, NamedTuple

from mcs.decisions.user_messages import MAX_MESSAGE
from mcs.events.observations import DelegateDelayed
from mcs.ports import Clock
from mcs.projections.placement import Placement

PATIENCE_S: Final = 10.0
"""Shorter, a delay counts as normal: an API server restarts."""

AGAIN_S: Final = 60.0
"""Between two reports about a delegate: some errors are worded differently each time. The same
words are repeated whenever the delay has doubled: an older scheduler has not heard them.
"""


class _Delay(NamedTuple):
    since_s: float  # when the first try that failed began
    reported_s: float = float("-inf")
    reported: str = ""


class Delays:
    """What keeps delegates from being created, by placement."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._delays: dict[str, _Delay] = {}

    def note(self, placement: Placement, why: str, begun_s: float) -> DelegateDelayed | None:
        """A try that began at ``begun_s`` (monotonic) failed; returns the report, if one is due."""
        delay = self._delays.setdefault(placement.id, _Delay(begun_s))
        now_s = self._clock.monotonic()
        if now_s < max(delay.since_s + PATIENCE_S, delay.reported_s + AGAIN_S):
            return None
        if why == delay.reported and now_s - delay.reported_s < delay.reported_s - delay.since_s:
            return None
        self._delays[placement.id] = delay._replace(reported_s=now_s, reported=why)
        return DelegateDelayed(
            placement=placement.id,
            namespace=placement.namespace,
            name=placement.delegate,
            message=why[:MAX_MESSAGE],
        )

    def forget(self, placement: str) -> None:
        """The delegate was created, or never will be."""
        self._delays.pop(placement, None)
