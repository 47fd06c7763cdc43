"""Records the pods in both API servers and the events in the log, for the demo's display."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Sequence
from contextlib import aclosing
from functools import partial
from typing import Final

import msgspec

from mcs.demo.clusters import NAMESPACE, DemoCluster
from mcs.kubernetes.kinds import PODS, Pod
from mcs.kubernetes.pod_state import PROXY_STATES, get_pod_state
from mcs.kubernetes.pods.pod_decoding import decode_pod
from mcs.log.positions import StreamPositions
from mcs.log.reader import read_chronologically
from mcs.names import Keys
from mcs.ports import Clock, EventLog, WatchEventType
from mcs.testing.api_server import Json
from mcs.testing.workflows import RUN
from mcs.text.log_lines import LogFormatter, LogLine

_TAIL: Final = 60


class WorkflowStepProgress(msgspec.Struct, kw_only=True):
    """The progress of one workflow step. Times are in seconds on the demo's clock.

    A step has the pod that the user created in cluster1, and the pod that runs its containers. For
    a local step, these are the same pod.

    Attributes:
        run: The id of the scenario that the step belongs to.
        phase: The phase of the pod that the user created.
        execution_phase: The phase of the pod that runs the containers.
        location: The cluster and the node where the containers run.
        elected: Whether the user's pod has been a proxy.
    """

    run: str
    name: str
    created_s: float
    phase: str = "Pending"
    execution_phase: str = ""
    location: tuple[str, str] = ("", "")
    started_s: float | None = None
    ended_s: float | None = None
    elected: bool = False


class DemoObserver:
    """A tracker of the demo's workflow steps and of the most recent events in the log.

    Attributes:
        steps: The steps, by scenario id and pod name.
        tail: The most recent events, formatted for display.
        appended: The number of events so far, including those that are not displayed.
        on_event: An optional callback for each displayed event.
    """

    def __init__(self, clusters: Sequence[DemoCluster], clock: Clock, keys: Keys) -> None:
        self.steps: dict[tuple[str, str], WorkflowStepProgress] = {}
        self.tail: deque[LogLine] = deque(maxlen=_TAIL)
        self.appended = 0
        self.on_event: Callable[[LogLine], None] | None = None
        self._clock = clock
        self._keys = keys
        for cluster in clusters:
            cluster.api.observers.append(partial(self._on_write, cluster))

    async def run(self, log: EventLog) -> None:
        """Follow the log until cancelled."""
        formatter = LogFormatter()
        async with aclosing(
            read_chronologically(log, StreamPositions(0, 0), follow=True)
        ) as messages:
            async for stored in messages:
                for line in formatter.format_message(stored):
                    self.appended += 1
                    if line.quiet:
                        continue
                    self.tail.append(line)
                    if self.on_event is not None:
                        self.on_event(line)

    def _on_write(
        self,
        cluster: DemoCluster,
        change: WatchEventType,
        resource: str,
        manifest: Json,
        _before: object,
    ) -> None:
        """Update a workflow step's progress after its pod was written to an API server."""
        if resource != PODS.path() or change is WatchEventType.DELETED:
            return
        pod = decode_pod(msgspec.json.encode(manifest))
        meta, now_s = pod.metadata, self._clock.monotonic()
        labels = meta.labels or {}
        if meta.namespace != NAMESPACE:
            return
        if self._keys.proxy_uid_label in labels:
            name = (meta.annotations or {}).get(self._keys.proxy_name_annotation, "")
            run = labels.get(RUN, "")
            if (known := self.steps.get((run, name))) is not None:
                _update_step(known, cluster.name, pod, now_s)
        elif RUN in labels:
            # This pod has the label of a demo run, but is not a delegate. It is therefore the
            # original pod that was created in the source cluster.
            key = labels[RUN], meta.name
            step = self.steps.setdefault(
                key, WorkflowStepProgress(run=key[0], name=key[1], created_s=now_s)
            )
            step.phase = pod.status.phase or "Pending"
            proxy = get_pod_state(pod, self._keys) in PROXY_STATES
            step.elected = step.elected or proxy
            # A pod that is not a proxy runs its own containers.
            if not proxy:
                _update_step(step, cluster.name, pod, now_s)


def _update_step(step: WorkflowStepProgress, cluster: str, pod: Pod, now_s: float) -> None:
    """Update a step's phase, location and times from the pod that runs its containers."""
    step.execution_phase = pod.status.phase or "Pending"
    step.location = cluster, pod.spec.node_name or ""
    if step.execution_phase == "Running" and step.started_s is None:
        step.started_s = now_s
    if step.execution_phase in {"Succeeded", "Failed"} and step.ended_s is None:
        step.ended_s = now_s
