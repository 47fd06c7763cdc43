"""Publishes the Kubernetes Events about this cluster's delegates, so that their sources show them.

Only new Events are watched, and nothing of other pods is kept: large clusters have a hundred
thousand. Warnings are published at once, normal Events together, every few seconds. An Event that
is repeated is published only when its number has doubled.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Iterable, Sequence
from typing import Final

from mcs.agent.context import AgentContext
from mcs.events.observations import DelegateReported, KubernetesEvent
from mcs.events.subjects import delegate_channel
from mcs.kubernetes.kinds import EVENTS, CoreEvent
from mcs.kubernetes.pods.ownership import Owner
from mcs.kubernetes.status.delegate_events import is_refusal, reported, start_problem
from mcs.names import split_placement
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.informers.reflector import Reflector

BATCH_S: Final = 5.0  # how long normal Events are collected: mostly all of a start
MAX_WAITING: Final = 10_000  # then the oldest are dropped
MAX_TEXTS: Final = 8  # of each reason; later ones count as repetitions
MAX_REASONS: Final = 32  # for each placement


class _Repeated:
    """A component's Events about one delegate with one reason: their number, and their different
    messages.
    """

    __slots__ = ("count", "texts")

    def __init__(self) -> None:
        self.count = 0
        self.texts: set[str] = set()

    def add(self, text: str) -> bool:
        """Count an Event; returns whether to publish it."""
        self.count += 1
        if text not in self.texts and len(self.texts) < MAX_TEXTS:
            self.texts.add(text)
            return True
        return self.count.bit_count() == 1


class DelegateEvents:
    """Watches Events; ``run`` until cancelled. The observer gets what keeps a delegate from
    starting.
    """

    def __init__(self, context: AgentContext) -> None:
        assert context.observer.delegates is not None, "delegates belong to the role target"
        self._clock = context.clock
        self._pods = context.pods
        self._publisher = context.publisher
        self._delegates = context.observer.delegates
        self._waiting: deque[tuple[CoreEvent, Owner | None]] = deque(maxlen=MAX_WAITING)
        self._wake = asyncio.Event()
        self._repeated: dict[str, dict[tuple[str, str], _Repeated]] = {}  # by placement
        self._reflector = Reflector(
            context.cluster,
            EVENTS,
            context.clock,
            self,
            fields="involvedObject.kind=Pod",
            only_new=True,
        )
        context.pods.add_event_handler(self._on_pod)

    async def run(self) -> None:
        """Watch and publish."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._reflector.run())
            while True:
                await self._wake.wait()
                await self._clock.sleep(BATCH_S)
                self._wake.clear()
                waiting = list(self._waiting)
                self._waiting.clear()
                self._publish(waiting)

    def replace(self, events: Sequence[CoreEvent]) -> None:
        """See ``Store.replace``: only new Events are watched."""

    def delete(self, event: CoreEvent) -> None:
        """See ``Store.delete``: Events expire."""

    def update(self, event: CoreEvent) -> None:
        """See ``Store.update``."""
        uid = event.involved_object.uid
        owner = self._pods.owner_of(uid)  # None: of another pod, or of a delegate not seen yet
        self._waiting.append((event, owner))
        if event.type == "Warning" and owner is not None:
            mine = [each for each in self._waiting if each[0].involved_object.uid == uid]
            for each in mine:
                self._waiting.remove(each)
            self._publish(mine)
        self._wake.set()

    def _publish(self, events: Iterable[tuple[CoreEvent, Owner | None]]) -> None:
        """Publish those about delegates, in one observation for each."""
        found: dict[Owner, list[KubernetesEvent]] = {}
        placements: set[str] = set()
        for event, known in events:
            owner = known or self._pods.owner_of(event.involved_object.uid)
            if owner is not None:
                placements.add(owner.placement)
                one = reported(event)
                if not self._is_news(owner.placement, one):
                    continue
                if event.involved_object.uid != split_placement(owner.placement)[0]:
                    found.setdefault(owner, []).append(one)  # else it is about the user's own pod
                refused = is_refusal(one)
                if refused is not None:
                    self._delegates.set_refused(owner, one.message if refused else "")
                problem = start_problem(one)
                if problem or not one.warning:  # other warnings say nothing about its start
                    self._delegates.set_problem(owner, problem)
        # Events are published in batches, so a delegate may be gone before its last Events.
        for placement in placements:
            if placement not in self._pods.delegates:
                self._repeated.pop(placement, None)
        for owner, news in found.items():
            observed = DelegateReported(placement=owner.placement, events=tuple(news))
            self._publisher.offer(delegate_channel(owner.source), observed)

    def _is_news(self, placement: str, event: KubernetesEvent) -> bool:
        reasons = self._repeated.setdefault(placement, {})
        reason = event.component, event.reason  # kube-scheduler and Karpenter share one
        if reason not in reasons and len(reasons) >= MAX_REASONS:
            return False
        return reasons.setdefault(reason, _Repeated()).add(event.message)

    def _on_pod(self, event: PodEvent) -> None:
        if event.owner is not None and event.after is None:
            self._repeated.pop(event.owner.placement, None)
