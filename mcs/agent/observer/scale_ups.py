"""Tracking of the Pending pods for which this cluster's autoscalers add a node or refuse to.

If mcs moved a pod while its machine boots, a second cluster would buy a machine for the same pod.
Autoscalers report their answers only in Kubernetes Events, and Cluster Autoscaler does not repeat
an acceptance. A new agent therefore lists the existing Events before it reports any pod.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Any, Final, NamedTuple

from mcs.events.node_pools import NODE_PROVISION_TIMEOUT_S
from mcs.kubernetes.status.autoscaler_events import (
    TIMED_EVENTS,
    AutoscalerAnswer,
    TimedEvent,
    parse_autoscaler_answer,
)
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.pods import PodInformer
from mcs.runtime.informers.reflector import Reflector
from mcs.runtime.workqueue import WorkQueue

MAX_LIST_S: Final = 10.0
"""The longest time for which listing the Events may delay the start of an agent."""

# Field selectors cannot list alternatives, so exclude the Events that every running pod has.
_FIELDS: Final = "involvedObject.kind=Pod,source!=kubelet,reason!=Scheduled"


class _TimedAnswer(NamedTuple):
    """An autoscaler's answer to a pod, with the Unix times of its first and its last report."""

    uid: str
    answer: AutoscalerAnswer
    first_s: float
    last_s: float


class ScaleUpTracker:
    """A record of each autoscaler's latest answer to each pod.

    An acceptance expires `NODE_PROVISION_TIMEOUT_S` after it was first reported, even if it is
    repeated. Karpenter replaces a machine that never becomes a node, and nominates the pod again,
    so a pod could otherwise wait in a broken cluster forever.

    Attributes:
        on_change: A callback that receives the UID of a pod whose answers may have changed.
        synced: Set once the existing Events were listed, or after `MAX_LIST_S`.
    """

    def __init__(
        self, cluster: Cluster, clock: Clock, pods: PodInformer, on_change: Callable[[str], None]
    ) -> None:
        self.on_change = on_change
        self.synced = asyncio.Event()
        self._clock = clock
        self._pods = pods
        # The answers by pod UID, and then by autoscaler. A cluster can run two autoscalers, one of
        # which refuses the pods that the other accepts.
        self._answers: dict[str, dict[str, _TimedAnswer]] = {}
        self._expiries = WorkQueue(self._expire, clock, name="scale-ups", workers=1)
        events = TIMED_EVENTS.keeping(_parse_listed_event)
        self._reflector = Reflector(cluster, events, clock, self, fields=_FIELDS)

    async def run(self) -> None:
        """Watch Events and expire answers until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._expiries.run())
            tasks.create_task(self._reflector.run())
            await self._clock.sleep(MAX_LIST_S)
            self.synced.set()

    def is_accepted(self, uid: str) -> bool:
        """Return whether an autoscaler is adding a node for a pod."""
        return any(
            not each.answer.refusal and self._get_remaining_s(each.first_s) > 0
            for each in self._answers.get(uid, {}).values()
        )

    def get_refusal(self, uid: str) -> str:
        """Return why no autoscaler adds a node for a pod, or "" if none has refused."""
        if self.is_accepted(uid):
            return ""
        refusals = (each.answer.refusal for each in self._answers.get(uid, {}).values())
        return next(filter(None, refusals), "")

    def replace(self, items: Sequence[Any]) -> None:
        """Record the answers in the listed Events, in the order in which they were reported."""
        for answer in sorted(filter(None, items), key=lambda each: each.last_s):
            self._record(answer)
        self.synced.set()

    def update(self, event: TimedEvent) -> None:
        """Record the answer in a new or repeated Event."""
        if answer := parse_autoscaler_answer(event):
            now_s = self._clock.now()
            self._record(_TimedAnswer(event.involved_object.uid, answer, now_s, now_s))

    def delete(self, event: TimedEvent) -> None:
        """Ignore the deletion of an Event, which only means that it has expired."""

    def _record(self, new: _TimedAnswer) -> None:
        answers = self._answers.setdefault(new.uid, {})
        # A timestamp from the future must not hide later answers.
        now_s = self._clock.now()
        new = new._replace(first_s=min(new.first_s, now_s), last_s=min(new.last_s, now_s))
        if old := answers.get(new.answer.autoscaler):
            if new.last_s < old.last_s:
                return
            if old.answer.refusal:
                new = new._replace(first_s=max(new.first_s, old.last_s))
            elif new.first_s < old.last_s + NODE_PROVISION_TIMEOUT_S:
                new = new._replace(first_s=old.first_s)
        answers[new.answer.autoscaler] = new
        self._schedule_expiry(new.uid)
        self.on_change(new.uid)

    async def _expire(self, uid: str) -> None:
        """Report an expired acceptance, and forget the answers that no longer matter."""
        pod = self._pods.get(uid)
        is_pending = not self._pods.synced.is_set() or (pod is not None and not pod.spec.node_name)
        self._answers[uid] = {
            autoscaler: each
            for autoscaler, each in self._answers.get(uid, {}).items()
            if self._get_remaining_s(each.last_s) > 0 or (each.answer.refusal and is_pending)
        }
        if self._answers[uid]:
            self._schedule_expiry(uid)
        else:
            del self._answers[uid]
        self.on_change(uid)

    def _schedule_expiry(self, uid: str) -> None:
        delays = (
            self._get_remaining_s(time_s)
            for each in self._answers[uid].values()
            for time_s in (each.first_s, each.last_s)
        )
        next_s = min((each for each in delays if each > 0), default=NODE_PROVISION_TIMEOUT_S)
        # The minimum delay keeps rounding errors from causing a busy loop.
        self._expiries.add_after(uid, max(next_s, 0.001))

    def _get_remaining_s(self, since_s: float) -> float:
        return since_s + NODE_PROVISION_TIMEOUT_S - self._clock.now()


def _parse_listed_event(event: TimedEvent) -> _TimedAnswer | None:
    """Return the answer in an Event that may be old, or None if it contains no answer."""
    answer = parse_autoscaler_answer(event)
    if answer is None:
        return None
    first = event.first_timestamp or event.metadata.creation_timestamp or ""
    try:
        first_s = datetime.fromisoformat(first).timestamp()
        last_s = datetime.fromisoformat(event.last_timestamp or first).timestamp()
    except ValueError:
        return None
    return _TimedAnswer(event.involved_object.uid, answer, first_s, last_s)
