"""A recorder that writes Kubernetes Events about proxies, modeled on the one in client-go.

An Event's name is derived from its time in the log and from its content. So recording an Event
twice, after a restart or a change of leader, creates only one object, and `kubectl describe` lists
Events in order. A repeated notice updates its first Event.

Events must not compete with pod bindings for API server capacity. Normal Events are written after a
delay, at a lower rate while other writes are pending, and not at all if they have become obsolete.
Warnings are written without the delay. When a queue is full, its oldest Event is dropped and
counted.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
from collections.abc import Callable
from typing import Final

import msgspec

from mcs.errors import AlreadyExists, ClusterError
from mcs.kubernetes.kinds import EVENTS, Pod
from mcs.lifecycle.user_messages import MAX_MESSAGE, ProxyNotice
from mcs.names import PodKey
from mcs.ports import Clock, Cluster, Manifest
from mcs.runtime.counters import COUNTERS
from mcs.runtime.pod_writes import get_pod_key
from mcs.runtime.timestamps import format_metav1_time

MAX_QUEUED: Final = 2_000
# The maximum write rate. kube-scheduler uses the same limit for all of its requests.
PER_SECOND: Final = 50.0
# Kubernetes Events of type Normal are written after this delay, so that they do not compete with
# pod bindings. A pod that is placed immediately is already running when the delay ends.
DELAY_S: Final = 1.0
# While more important API writes are pending, the rate of Event writes is divided by this factor.
BUSY_FACTOR: Final = 10
# The number of Event names to cache, so that a repeated Event updates the existing object instead
# of creating a new one.
MAX_NAMES: Final = 10_000
# The pod's name is truncated to this length, which limits the Event's name to 249 characters.
_MAX_POD_NAME_LENGTH: Final = 220

_logger = logging.getLogger(__name__)


class QueuedKubernetesEvent(msgspec.Struct, frozen=True, kw_only=True):
    """A queued Kubernetes Event about a pod, or about another `kind` of object such as a claim.

    Attributes:
        at_s: When the event happened, in Unix seconds.
        due_s: When the Event should be written, by the monotonic clock.
    """

    pod: PodKey
    uid: str
    notice: ProxyNotice
    at_s: float
    due_s: float = 0.0
    kind: str = "Pod"


class EventRecorder:
    """A rate-limited writer of Kubernetes Events for one cluster.

    Attributes:
        busy: A callback that returns whether more important writes are pending.
        obsolete: A callback that returns whether a normal Event has become irrelevant.
    """

    def __init__(self, cluster: Cluster, clock: Clock) -> None:
        self._cluster = cluster
        self._clock = clock
        self.busy: Callable[[], bool] = lambda: False
        self.obsolete: Callable[[QueuedKubernetesEvent], bool] = lambda _: False
        # Event names by content digest, oldest first.
        self._names: dict[str, str] = {}
        self._warnings = asyncio.Queue[QueuedKubernetesEvent](MAX_QUEUED)
        self._normal = asyncio.Queue[QueuedKubernetesEvent](MAX_QUEUED)

    def record(
        self, pod: PodKey, uid: str, notice: ProxyNotice, *, at_s: float, kind: str = "Pod"
    ) -> None:
        """Queue an Event about something that happened at the Unix time `at_s`."""
        queue = self._warnings if notice.type == "Warning" else self._normal
        if queue.full():
            COUNTERS["events_dropped", "queue full"] += 1
            _log(logging.DEBUG, "dropped", queue.get_nowait(), ": queue full")
        due_s = self._clock.monotonic() + (DELAY_S if queue is self._normal else 0.0)
        event = QueuedKubernetesEvent(
            pod=pod, uid=uid, notice=notice, at_s=at_s, due_s=due_s, kind=kind
        )
        queue.put_nowait(event)

    def warn(self, pod: Pod, reason: str, message: str) -> None:
        """Queue a Warning Event about a pod, with the current time."""
        notice = ProxyNotice(type="Warning", reason=reason, message=message[:MAX_MESSAGE])
        self.record(get_pod_key(pod), pod.metadata.uid, notice, at_s=self._clock.now())

    async def run(self) -> None:
        """Write queued Events until cancelled, dropping those that the API server rejects."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._drain(self._warnings))
            tasks.create_task(self._drain(self._normal))

    async def _drain(self, queue: asyncio.Queue[QueuedKubernetesEvent]) -> None:
        while True:
            event = await queue.get()
            await self._clock.sleep(max(0.0, event.due_s - self._clock.monotonic()))
            if queue is self._normal and self.obsolete(event):
                continue
            await self._write(event)
            await self._clock.sleep((BUSY_FACTOR if self.busy() else 1) / PER_SECOND)

    async def _write(self, event: QueuedKubernetesEvent) -> None:
        digest = compute_event_digest(event)
        name = self._names.setdefault(digest, build_event_name(event, digest))
        if len(self._names) > MAX_NAMES:
            del self._names[next(iter(self._names))]
        manifest = build_event_manifest(event, name)
        try:
            try:
                await self._cluster.create(EVENTS, manifest, namespace=event.pod.namespace)
            except AlreadyExists:
                await self._update_count(event, name, manifest)
        except ClusterError as error:
            COUNTERS["events_dropped", type(error).__name__] += 1
            _log(logging.INFO, "dropped", event, f": {error}")
        else:
            _log(logging.DEBUG, "created", event)

    async def _update_count(
        self, event: QueuedKubernetesEvent, name: str, manifest: Manifest
    ) -> None:
        """Update the count and timestamp of a Kubernetes Event that has occurred again."""
        if event.notice.count > 1:
            change = {key: manifest[key] for key in ("count", "lastTimestamp")}
            await self._cluster.patch(EVENTS, name, change, namespace=event.pod.namespace)


def _log(level: int, action: str, event: QueuedKubernetesEvent, suffix: str = "") -> None:
    text, fields = "%s Event %s for %s%s", {"pod": str(event.pod)}
    _logger.log(level, text, action, event.notice.reason, event.pod, suffix, extra=fields)


def compute_event_digest(event: QueuedKubernetesEvent) -> str:
    """Return a digest of a Kubernetes Event that is the same each time the Event repeats."""
    notice = event.notice
    content = f"{event.uid}\n{notice.reason}\n{notice.about}\n{notice.message}"
    return hashlib.blake2b(content.encode(), digest_size=8).hexdigest()


def build_event_name(event: QueuedKubernetesEvent, digest: str) -> str:
    """Return a name for a Kubernetes Event, chosen so that a pod's Events sort by time."""
    pod_name = event.pod.name[:_MAX_POD_NAME_LENGTH].rstrip("-.")
    return f"{pod_name}.{int(event.at_s * 1000):012x}{digest}"


def build_event_manifest(event: QueuedKubernetesEvent, name: str) -> Manifest:
    """Build the manifest of a `v1` Event."""
    notice, at = event.notice, format_metav1_time(event.at_s)
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {
            "name": name,
            "namespace": event.pod.namespace,
        },
        "involvedObject": {
            "apiVersion": "v1",
            "kind": event.kind,
            "namespace": event.pod.namespace,
            "name": event.pod.name,
            "uid": event.uid,
        },
        "reason": notice.reason,
        "message": notice.message,
        "type": notice.type,
        "source": {"component": notice.component},
        "firstTimestamp": at,
        "lastTimestamp": at,
        "count": notice.count,
    }
