"""Tracks the deferrals (`pod.deferred` events), which say why the proxies of a source wait.

One deferral can apply to all pods of an equivalence class, so it is stored once for that class.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict
from collections.abc import Callable, Collection
from dataclasses import dataclass, field
from operator import attrgetter
from typing import Final

from mcs.events.decisions import PodDeferred
from mcs.ports import Clock

# One deferral can affect thousands of pods. The agent reconciles them in batches of this size, and
# does other work between the batches.
BATCH_SIZE: Final = 100
BATCH_INTERVAL_S: Final = 0.001

_get_content: Final = attrgetter("reasons", "group", "recovery")


@dataclass(slots=True)
class _SharedDeferral:
    """A deferral and the uids of the pods to which it applies, in the order of their arrival."""

    event: PodDeferred
    uids: dict[str, None] = field(default_factory=dict)


class DeferralIndex:
    """The deferral that currently applies to each waiting pod."""

    def __init__(self) -> None:
        self._by_uid: dict[str, _SharedDeferral] = {}
        self._by_class: dict[str, _SharedDeferral] = {}

    @property
    def uids(self) -> Collection[str]:
        """The uids of the waiting pods."""
        return self._by_uid.keys()

    def get(self, uid: str) -> PodDeferred | None:
        """Return the deferral that applies to a pod. It may name another pod of the same class."""
        shared = self._by_uid.get(uid)
        return shared.event if shared is not None else None

    def add(self, event: PodDeferred) -> Collection[str]:
        """Store a deferral, and return the uids of the pods that it affects.

        These are the named pod, and the rest of its class if the reasons have changed. The result
        is valid until the index changes again.
        """
        shared = self._by_class.get(event.equivalence_class) or _SharedDeferral(event)
        if self._by_uid.get(event.uid) is not shared:
            self.remove(event.uid)
            self._by_uid[event.uid] = shared
            shared.uids[event.uid] = None
        if event.equivalence_class:
            self._by_class[event.equivalence_class] = shared
        if _get_content(shared.event) == _get_content(event):
            return (event.uid,)
        shared.event = event
        return shared.uids.keys()

    def remove(self, uid: str) -> None:
        """Forget the deferral of a pod that was placed or deleted."""
        if (shared := self._by_uid.pop(uid, None)) is not None:
            del shared.uids[uid]
            if not shared.uids:
                self._by_class.pop(shared.event.equivalence_class, None)


class DeferralNotifier:
    """A notifier that passes the pods of a large class to the controllers in batches.

    A pod that is placed in the meantime therefore does not wait for the whole class.

    Attributes:
        listeners: The callbacks that get the uid of each pod that a deferral affects.
    """

    def __init__(self, clock: Clock) -> None:
        self.listeners: list[Callable[[str], None]] = []
        self._clock = clock
        self._pending = OrderedDict[str, None]()
        self._has_pending = asyncio.Event()

    def notify(self, uids: Collection[str]) -> None:
        """Call the listeners for these pods, immediately if the pods fit into one batch."""
        if len(uids) > BATCH_SIZE:
            self._pending.update(dict.fromkeys(uids))
            self._has_pending.set()
            return
        for uid in uids:
            for listener in self.listeners:
                listener(uid)

    async def run(self) -> None:
        """Call the listeners for the pods of large classes until cancelled."""
        while True:
            await self._has_pending.wait()
            while count := min(BATCH_SIZE, len(self._pending)):
                self.notify([self._pending.popitem(last=False)[0] for _ in range(count)])
                await self._clock.sleep(BATCH_INTERVAL_S)
            self._has_pending.clear()
