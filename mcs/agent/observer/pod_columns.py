"""Pods of a resync as columns: strings and requests that many pods share are written once."""

from __future__ import annotations

from typing import Final

from mcs.events.frames import FRAME_BYTES
from mcs.events.observations import PodObserved, PodsObserved

MAX_PODS: Final = 1_000  # in one event: a reader folds it without blocking its event loop for long
_INDEX_BYTES: Final = 24  # at most: three indexes, quotes and commas
_STRING_BYTES: Final = 3  # quotes and a comma
_AMOUNT_BYTES: Final = 24


class PodColumns:
    """Collects pods for one event, which ``take`` returns."""

    def __init__(self) -> None:
        self._clear()

    def __len__(self) -> int:
        return len(self._uid)

    @property
    def full(self) -> bool:
        """Whether to ``take`` them now, well before a frame is full."""
        return len(self._uid) >= MAX_PODS or self._bytes > FRAME_BYTES // 2

    def add(self, pod: PodObserved) -> None:
        """Add a pod."""
        ask = pod.priority, tuple(pod.requests.items())
        for indexes, name in (self._namespaces, pod.namespace), (self._nodes, pod.node):
            if name not in indexes:
                indexes[name] = len(indexes)
                self._bytes += len(name) + _STRING_BYTES
        if ask not in self._asks:
            self._asks[ask] = len(self._asks)
            self._bytes += sum(len(name) + _AMOUNT_BYTES for name in pod.requests)
        self._uid.append(pod.uid)
        self._name.append(pod.name)
        self._namespace.append(self._namespaces[pod.namespace])
        self._node.append(self._nodes[pod.node])
        self._ask.append(self._asks[ask])
        self._bytes += len(pod.uid) + len(pod.name) + 2 * _STRING_BYTES + _INDEX_BYTES

    def take(self) -> PodsObserved:
        """The pods that were added since the last call."""
        priorities = [priority for priority, _ in self._asks]
        event = PodsObserved(
            uid=tuple(self._uid),
            name=tuple(self._name),
            namespace=tuple(self._namespace),
            node=tuple(self._node),
            request=tuple(self._ask),
            namespaces=tuple(self._namespaces),
            nodes=tuple(self._nodes),
            requests=tuple(dict(items) for _, items in self._asks),
            priorities=tuple(priorities) if any(priorities) else (),
        )
        self._clear()
        return event

    def _clear(self) -> None:
        self._uid: list[str] = []
        self._name: list[str] = []
        self._namespace: list[int] = []
        self._node: list[int] = []
        self._ask: list[int] = []
        self._namespaces: dict[str, int] = {}
        self._nodes: dict[str, int] = {}
        self._asks: dict[tuple[int, tuple[tuple[str, int], ...]], int] = {}
        self._bytes = 0
