"""An event recorder, as client-go's: writes Kubernetes Events about proxies.

An Event's name is derived from its time in the log and its content, so recording it twice (after a
restart, or by two processes around a change of leader) gives one Event, and ``kubectl describe``
lists them in order. A notice that is repeated updates its first Event.

Events must not take an API server's capacity from bindings: normal ones are written after a delay,
and slowly while other work waits, unless they are obsolete by then. Warnings are written at once.
When too many wait, the oldest are dropped and counted.
"""

from __future__ import annotations

import asyncio
import hashlib
import logging
from collections.abc import Callable
from typing import Final

import msgspec

from mcs.decisions.user_messages import MAX_MESSAGE, Notice
from mcs.errors import AlreadyExists, ClusterError
from mcs.kubernetes.kinds import EVENTS, Pod
from mcs.names import PodKey
from mcs.ports import Clock, Cluster, Manifest
from mcs.runtime.counters import COUNTERS
from mcs.runtime.pod_writes import key_of
from mcs.runtime.timestamps import meta_time

MAX_QUEUED: Final = 2_000
PER_SECOND: Final = 50.0  # kube-scheduler's own limit for all its requests
DELAY_S: Final = 1.0  # of normal Events: a pod that finds a node at once is running by then
BUSY_FACTOR: Final = 10  # how much slower Events are written while other work waits
MAX_NAMES: Final = 10_000  # of Events that may be repeated
_MAX_NAME: Final = 220  # of the pod's name in the Event's, which has 249 at most

_logger = logging.getLogger(__name__)


class RecordedEvent(msgspec.Struct, frozen=True, kw_only=True):
    """A notice about one pod, at a Unix time; ``due_s``: when to write it (monotonic)."""

    pod: PodKey
    uid: str
    notice: Notice
    at_s: float
    due_s: float = 0.0


class EventRecorder:
    """Writes Events into ``cluster``. Set ``busy`` to what tells whether more important writes
    wait, and ``obsolete`` to what tells whether a normal Event means nothing any more.
    """

    def __init__(self, cluster: Cluster, clock: Clock) -> None:
        self._cluster = cluster
        self._clock = clock
        self.busy: Callable[[], bool] = lambda: False
        self.obsolete: Callable[[RecordedEvent], bool] = lambda _: False
        self._names: dict[str, str] = {}  # by digest of the content
        self._warnings = asyncio.Queue[RecordedEvent](MAX_QUEUED)
        self._normal = asyncio.Queue[RecordedEvent](MAX_QUEUED)

    def record(self, pod: PodKey, uid: str, notice: Notice, *, at_s: float) -> None:
        """Queue an Event. ``at_s``: when it happened (Unix seconds)."""
        queue = self._warnings if notice.type == "Warning" else self._normal
        if queue.full():
            COUNTERS["events_dropped", "queue full"] += 1
            _log(logging.DEBUG, "dropped", queue.get_nowait(), ": queue full")
        due_s = self._clock.monotonic() + (DELAY_S if queue is self._normal else 0.0)
        event = RecordedEvent(pod=pod, uid=uid, notice=notice, at_s=at_s, due_s=due_s)
        queue.put_nowait(event)

    def warn(self, pod: Pod, reason: str, message: str) -> None:
        """Queue a Warning about a pod, of now."""
        notice = Notice(type="Warning", reason=reason, message=message[:MAX_MESSAGE])
        self.record(key_of(pod), pod.metadata.uid, notice, at_s=self._clock.now())

    async def run(self) -> None:
        """Write Events, until cancelled. No ClusterError stops it."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._work(self._warnings))
            tasks.create_task(self._work(self._normal))

    async def _work(self, queue: asyncio.Queue[RecordedEvent]) -> None:
        while True:
            event = await queue.get()
            await self._clock.sleep(max(0.0, event.due_s - self._clock.monotonic()))
            if queue is self._normal and self.obsolete(event):
                continue
            await self._write(event)
            await self._clock.sleep((BUSY_FACTOR if self.busy() else 1) / PER_SECOND)

    async def _write(self, event: RecordedEvent) -> None:
        digest = content_digest(event)
        name = self._names.setdefault(digest, event_name(event, digest))
        if len(self._names) > MAX_NAMES:
            del self._names[next(iter(self._names))]
        manifest = event_manifest(event, name)
        try:
            try:
                await self._cluster.create(EVENTS, manifest, namespace=event.pod.namespace)
            except AlreadyExists:
                await self._repeat(event, name, manifest)
        except ClusterError as error:
            COUNTERS["events_dropped", type(error).__name__] += 1
            _log(logging.INFO, "dropped", event, f": {error}")
        else:
            _log(logging.DEBUG, "created", event)

    async def _repeat(self, event: RecordedEvent, name: str, manifest: Manifest) -> None:
        """Update the number of an Event that was recorded before, if it happened again."""
        if event.notice.count > 1:
            change = {key: manifest[key] for key in ("count", "lastTimestamp")}
            await self._cluster.patch(EVENTS, name, change, namespace=event.pod.namespace)


def _log(level: int, did: str, event: RecordedEvent, why: str = "") -> None:
    text, fields = "%s Event %s for %s%s", {"pod": str(event.pod)}
    _logger.log(level, text, did, event.notice.reason, event.pod, why, extra=fields)


def content_digest(event: RecordedEvent) -> str:
    """Identifies a notice, however often it is repeated."""
    notice = event.notice
    content = f"{event.uid}\n{notice.reason}\n{notice.about}\n{notice.message}"
    return hashlib.blake2b(content.encode(), digest_size=8).hexdigest()


def event_name(event: RecordedEvent, digest: str) -> str:
    """The Event's name, which sorts by time."""
    return f"{event.pod.name[:_MAX_NAME].rstrip('-.')}.{int(event.at_s * 1000):012x}{digest}"


def event_manifest(event: RecordedEvent, name: str) -> Manifest:
    """The Event object (``v1``)."""
    notice, at = event.notice, meta_time(event.at_s)
    return {
        "apiVersion": "v1",
        "kind": "Event",
        "metadata": {
            "name": name,
            "namespace": event.pod.namespace,
        },
        "involvedObject": {
            "apiVersion": "v1",
            "kind": "Pod",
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
