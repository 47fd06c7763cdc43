"""Observes the demo from outside: pods in both API servers, and events in the log."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from contextlib import aclosing
from functools import partial
from typing import Final

import msgspec

from mcs.demo.clusters import NAMESPACE, DemoCluster
from mcs.kubernetes.kinds import PODS, Pod
from mcs.kubernetes.ownership import is_proxy
from mcs.kubernetes.pods.pod_decoding import decode_pod
from mcs.log.reader import Ends, chronicle
from mcs.names import Keys
from mcs.ports import Change, Clock, EventLog
from mcs.testing.api_server import Json
from mcs.testing.workflows import RUN
from mcs.text.log_lines import LogFormatter, LogLine

_TAIL: Final = 60


class StepRun(msgspec.Struct, kw_only=True):
    """One step: its pod in cluster1, and the pod that does the work (the same one if not elected).

    Times are seconds of the demo's clock; ``place``: cluster and node.
    """

    run: str
    name: str
    created_s: float
    phase: str = "Pending"
    ran: str = ""  # phase of the pod that does the work
    place: tuple[str, str] = ("", "")
    started_s: float | None = None
    ended_s: float | None = None
    elected: bool = False


class DemoObserver:
    """``works``: steps by run and name; ``tail``: last events."""

    def __init__(self, clusters: Sequence[DemoCluster], clock: Clock, keys: Keys) -> None:
        self.works: dict[tuple[str, str], StepRun] = {}
        self.tail: deque[LogLine] = deque(maxlen=_TAIL)
        self.appended = 0
        self.on_event: Callable[[LogLine], None] | None = None
        self._clock = clock
        self._keys = keys
        for cluster in clusters:
            cluster.api.observers.append(partial(self._written, cluster))

    async def run(self, log: EventLog) -> None:
        """Read the log until cancelled."""
        formatter = LogFormatter()
        async with aclosing(chronicle(log, Ends(0, 0), follow=True)) as messages:
            async for stored in messages:
                for line in formatter.format_message(stored):
                    self.appended += 1
                    if line.quiet:
                        continue
                    self.tail.append(line)
                    if self.on_event is not None:
                        self.on_event(line)

    def _written(
        self, cluster: DemoCluster, change: Change, resource: str, found: Json, _before: object
    ) -> None:
        """Take what was written to an API server."""
        if resource != PODS.path() or change is Change.DELETED:
            return
        pod = decode_pod(msgspec.json.encode(found))
        meta, now_s = pod.metadata, self._clock.monotonic()
        labels = meta.labels or {}
        if meta.namespace != NAMESPACE:
            return
        if self._keys.proxy_uid in labels:
            name = (meta.annotations or {}).get(self._keys.proxy_name, "")
            run = labels.get(RUN, "")
            if (known := self.works.get((run, name))) is not None:
                _advance(known, cluster.name, pod, now_s)
        elif RUN in labels:  # the user's pod, in its source
            key = labels[RUN], meta.name
            work = self.works.setdefault(key, StepRun(run=key[0], name=key[1], created_s=now_s))
            work.phase = pod.status.phase or "Pending"
            proxy = is_proxy(pod)
            work.elected = work.elected or proxy
            if not proxy:  # it runs here itself
                _advance(work, cluster.name, pod, now_s)


def _advance(work: StepRun, cluster: str, pod: Pod, now_s: float) -> None:
    """Update phase, place and times from the pod that does the work."""
    work.ran = pod.status.phase or "Pending"
    work.place = cluster, pod.spec.node_name or ""
    if work.ran == "Running" and work.started_s is None:
        work.started_s = now_s
    if work.ran in {"Succeeded", "Failed"} and work.ended_s is None:
        work.ended_s = now_s
