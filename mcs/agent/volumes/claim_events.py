"""Records Events on the claims of a source, including copies of their guest claims' Events."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.volumes.messages import GuestEvent
from mcs.kubernetes.kinds import CLAIMS, Object
from mcs.lifecycle.user_messages import MAX_MESSAGE, ProxyNotice
from mcs.names import PodKey
from mcs.runtime.timestamps import measure_age_s

MAX_REMEMBERED: Final = 10_000
# A warning that still applies is recorded again, because Kubernetes deletes Events after an hour.
REPEAT_AFTER_S: Final = 1200.0


class ClaimEventRecorder:
    """A writer of Events about claims, which skips the Events that it has written recently."""

    def __init__(self, context: AgentContext) -> None:
        self._recorder, self._clock = context.recorder, context.clock
        self._recorded_s: dict[tuple[str, ProxyNotice], float] = {}

    def warn(self, claim: Object, reason: str, message: str) -> None:
        """Record a Warning Event with the current time."""
        notice = ProxyNotice(type="Warning", reason=reason, message=message[:MAX_MESSAGE])
        self._record(claim, notice, self._clock.now())

    def copy(self, claim: Object, target: str, events: Iterable[GuestEvent]) -> None:
        """Record the Events of a claim's guest claim, with their original times."""
        now_s = self._clock.now()
        for event in events:
            notice = ProxyNotice(
                type="Warning" if event.is_warning else "Normal",
                reason=event.reason[:128],
                message=f"In cluster {target}: {event.message}"[:MAX_MESSAGE],
                count=event.count,
            )
            self._record(claim, notice, round(now_s - measure_age_s(event.created, now_s)))

    def _record(self, claim: Object, notice: ProxyNotice, at_s: float) -> None:
        meta, now_s = claim.metadata, self._clock.monotonic()
        recorded_s = self._recorded_s.get((meta.uid, notice))
        if recorded_s is not None and now_s < recorded_s + REPEAT_AFTER_S:
            return
        self._recorded_s[meta.uid, notice] = now_s
        if len(self._recorded_s) > MAX_REMEMBERED:
            del self._recorded_s[next(iter(self._recorded_s))]
        key = PodKey(meta.namespace, meta.name)
        self._recorder.record(key, meta.uid, notice, at_s=at_s, kind=CLAIMS.name)
