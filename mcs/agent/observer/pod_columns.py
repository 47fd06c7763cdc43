"""A compact column format for the pods in a resync, which stores repeated values only once."""

from __future__ import annotations

from typing import Final

from mcs.events.frames import FRAME_BYTES
from mcs.events.observations import PodObserved, PodsObserved

# The maximum number of pods in one event, so that folding it does not block a reader for long.
MAX_PODS: Final = 1_000
# The next three constants are used to estimate the JSON size of a `PodsObserved` event. Each is an
# upper bound in bytes. The first covers the three indexes that are stored for each pod (namespace,
# node and requests). The second covers the quotes and the comma around a string. The third covers
# one resource quantity.
_INDEX_BYTES: Final = 24
_STRING_BYTES: Final = 3
_AMOUNT_BYTES: Final = 24


class PodsObservedEventBuilder:
    """A buffer that collects pods for one `PodsObserved` event."""

    def __init__(self) -> None:
        self._clear()

    def __len__(self) -> int:
        return len(self._uid)

    @property
    def is_full(self) -> bool:
        """Whether enough pods are buffered to publish them, well before the frame size limit."""
        return len(self._uid) >= MAX_PODS or self._bytes > FRAME_BYTES // 2

    def add(self, pod: PodObserved) -> None:
        """Add a pod to the buffer."""
        request = pod.priority, pod.is_permanent, tuple(pod.requests.items())
        for indexes, name in (self._namespaces, pod.namespace), (self._nodes, pod.node):
            if name not in indexes:
                indexes[name] = len(indexes)
                self._bytes += len(name) + _STRING_BYTES
        if request not in self._requests:
            self._requests[request] = len(self._requests)
            self._bytes += sum(len(name) + _AMOUNT_BYTES for name in pod.requests)
        self._uid.append(pod.uid)
        self._name.append(pod.name)
        self._namespace.append(self._namespaces[pod.namespace])
        self._node.append(self._nodes[pod.node])
        self._request.append(self._requests[request])
        self._bytes += len(pod.uid) + len(pod.name) + 2 * _STRING_BYTES + _INDEX_BYTES

    def take_event(self) -> PodsObserved:
        """Return the buffered pods as one event, and empty the buffer."""
        priorities = [priority for priority, _, _ in self._requests]
        permanent = tuple(is_permanent for _, is_permanent, _ in self._requests)
        event = PodsObserved(
            uid=tuple(self._uid),
            name=tuple(self._name),
            namespace=tuple(self._namespace),
            node=tuple(self._node),
            request=tuple(self._request),
            namespaces=tuple(self._namespaces),
            nodes=tuple(self._nodes),
            requests=tuple(dict(items) for _, _, items in self._requests),
            priorities=tuple(priorities) if any(priorities) else (),
            permanent=permanent if set(permanent) != {None} else (),
        )
        self._clear()
        return event

    def _clear(self) -> None:
        self._uid: list[str] = []
        self._name: list[str] = []
        self._namespace: list[int] = []
        self._node: list[int] = []
        self._request: list[int] = []
        self._namespaces: dict[str, int] = {}
        self._nodes: dict[str, int] = {}
        self._requests: dict[tuple[int, bool | None, tuple[tuple[str, int], ...]], int] = {}
        self._bytes = 0
