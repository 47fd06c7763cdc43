"""A writer of numbered and chained observation frames, for federations of any size.

`ObservationWriter` passes each message to a callback, which can fold it, collect it, or send it to
a server. It does not run the agent's publisher, so that benchmarks of other components do not
measure the publisher too.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from itertools import islice
from typing import Final, TypeVar

from bench.shapes import PodShape
from mcs.events import codec, subjects
from mcs.events.frame_content import FrameContent
from mcs.events.frames import SCHEMA, ObservationFrame, digest
from mcs.events.observations import (
    ClusterHeartbeat,
    ClusterJoined,
    ObjectObserved,
    Observation,
    PodObserved,
    ProxyObserved,
    ResyncCompleted,
    ResyncStarted,
)
from mcs.names import ALL_SOURCES
from mcs.ports import StoredMessage

T = TypeVar("T")
START_NS: Final = 1_700_000_000_000_000_000
_MS: Final = 1_000_000
# Proxies are created in these namespaces, so every cluster opens them to all sources.
NAMESPACES: Final = ("default", "stranger")
# At about 200 bytes per pod, this many events fit in a frame of 256 KiB.
EVENTS_PER_FRAME: Final = 1000


class ObservationWriter:
    """A generator of OBSERVATIONS messages in the format that agents use.

    Attributes:
        sequence: The sequence number of the last message.
        now_ns: The simulated timestamp of the last message.
        events: The number of events written so far.
    """

    def __init__(self, take: Callable[[StoredMessage], object]) -> None:
        self.sequence = 0
        self.now_ns = START_NS
        self.events = 0
        self._emit = take
        self._epochs: dict[str, int] = {}
        self._channels: dict[tuple[str, str], tuple[int, str]] = {}

    def join(self, cluster: str, *, roles: tuple[str, ...] = ("source", "target")) -> None:
        """Write the event with which a cluster joins. Its channels still need a full resync."""
        event = ClusterJoined(id=f"join-{cluster}", uid=f"uid-{cluster}", roles=roles)
        frame = ObservationFrame(cluster=cluster, channel=subjects.CLUSTER, events=(event,))
        subject, data = subjects.observation(cluster, subjects.CLUSTER), codec.encode(frame)
        self._epochs[cluster] = self._store(subject, data, 1)
        self._channels[cluster, subjects.CLUSTER] = (0, digest(subject, data))

    def resync(self, cluster: str, channel: str, events: Iterable[Observation]) -> None:
        """Write a full resync of a channel, in as many frames as it needs."""
        started = self.observe(cluster, channel, ResyncStarted())
        if channel == subjects.CAPACITY:
            namespaces = [
                ObjectObserved(kind="Namespace", name=n, namespace=n, value=ALL_SOURCES)
                for n in NAMESPACES
            ]
            self.observe(cluster, channel, *namespaces)
        for batch in split_into_chunks(events, EVENTS_PER_FRAME):
            self.observe(cluster, channel, *batch)
        self.observe(cluster, channel, ResyncCompleted(started=started))

    def publish(self, cluster: str, channel: str, events: Iterable[Observation]) -> None:
        """Write events in as many frames as they need, encoded and split as an agent does it."""
        content = FrameContent(SCHEMA)
        for event in events:
            if not content.add(event):
                self.observe(cluster, channel, *content.get_frame_events())
                content = FrameContent(SCHEMA)
                content.add(event)
        self.observe(cluster, channel, *content.get_frame_events())

    def observe(self, cluster: str, channel: str, *events: Observation) -> int:
        """Write one frame, and return its sequence number.

        If the channel is new, an empty full resync is written first.
        """
        position = self._channels.get((cluster, channel))
        if position is None and not isinstance(events[0], ResyncStarted):
            self.resync(cluster, channel, ())
            position = self._channels[cluster, channel]
        number, previous = position or (-1, "")
        frame = ObservationFrame(
            cluster=cluster,
            epoch=self._epochs[cluster],
            channel=channel,
            number=number + 1,
            previous=previous,
            at="2026-01-01T00:00:00.000000Z",
            events=events,
        )
        subject, data = subjects.observation(cluster, channel), codec.encode(frame)
        self._channels[cluster, channel] = (frame.number, digest(subject, data))
        return self._store(subject, data, len(events))

    def heartbeats(self) -> None:
        """Write a heartbeat for each cluster."""
        for cluster in list(self._epochs):
            self.observe(cluster, subjects.CLUSTER, ClusterHeartbeat(kubernetes="v1.36.3"))

    def _store(self, subject: str, data: bytes, events: int) -> int:
        self.sequence += 1
        self.now_ns += _MS // 10
        self.events += events
        self._emit(StoredMessage(self.sequence, subject, self.now_ns, data))
        return self.sequence


def split_into_chunks(items: Iterable[T], size: int) -> Iterator[Sequence[T]]:
    """Split items into sequences of at most this size."""
    remaining = iter(items)
    while chunk := tuple(islice(remaining, size)):
        yield chunk


def make_cluster_names(count: int) -> list[str]:
    """Return this many cluster names, starting with `c0001`."""
    return [f"c{number:04d}" for number in range(1, count + 1)]


def make_uid(serial: int) -> str:
    """Return a UID in the format of Kubernetes that is derived from a serial number."""
    return f"{serial:08x}-7d88-4aab-9e9c-5fac945d0000"


def build_pod_observed(serial: int, node: str) -> PodObserved:
    """Return the observation of a non-elected pod on a node.

    The pods have only a few distinct resource requests, as the pods of Deployments do.
    """
    requests = {"cpu": 100 * (1 + serial % 4), "memory": (1 + serial % 3) << 28}
    namespace = f"team-{serial % 50}"
    name = f"web-{serial:08x}-abcde"
    return PodObserved(
        uid=make_uid(serial), namespace=namespace, name=name, node=node, requests=requests
    )


def build_proxy_observed(
    serial: int, shape: PodShape, *, namespace: str = "default"
) -> ProxyObserved:
    """Return the observation of a pending proxy. Its creation time increases with `serial`."""
    name = f"step-{serial}"
    minute, second = divmod(serial // 1000 % 3600, 60)
    return ProxyObserved(
        uid=make_uid(serial),
        namespace=namespace,
        name=name,
        created=f"2026-01-01T00:{minute:02d}:{second:02d}Z",
        digest=f"{serial:032x}",
        requests=shape.requests,
        constraints=shape.constraints,
    )
