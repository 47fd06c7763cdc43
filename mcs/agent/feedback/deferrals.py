"""The reasons why the proxies of a source wait, stored once for each equivalence class."""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field

from mcs.events.decisions import PodDeferred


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
        if (shared.event.reasons, shared.event.group) == (event.reasons, event.group):
            return (event.uid,)
        shared.event = event
        return shared.uids.keys()

    def remove(self, uid: str) -> None:
        """Forget the deferral of a pod that was placed or deleted."""
        if (shared := self._by_uid.pop(uid, None)) is not None:
            del shared.uids[uid]
            if not shared.uids:
                self._by_class.pop(shared.event.equivalence_class, None)
