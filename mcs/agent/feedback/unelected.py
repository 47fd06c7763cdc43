"""Says on pods that ask for a cluster, and are not elected, why that is so and what helps.

Such a pod has an annotation of mcs or names its scheduler, but was no elected pod when it was
created: the webhook never saw it, or left it alone. Each gets an Event, and if it waits for the
scheduler of mcs, a condition, since no other component explains that.
"""

from __future__ import annotations

import contextlib
from typing import Final

from mcs.agent.context import AgentContext
from mcs.errors import Conflict, NotFound
from mcs.kubernetes.admission.not_elected import NOT_ELECTED, why_not_elected
from mcs.kubernetes.kinds import PODS, Pod
from mcs.kubernetes.observations import phase_of
from mcs.kubernetes.status import scheduled_condition
from mcs.kubernetes.status.status_patch import patch_of
from mcs.names import SCHEDULER_NAME
from mcs.runtime.pod_writes import patch_pod
from mcs.runtime.timestamps import meta_time
from mcs.runtime.workqueue import WorkQueue

REMEMBERED: Final = 10_000  # such pods; the Event of an older one may be written again
RETRY_S: Final = 1.0  # after a conflict


class UnelectedPods:
    """Explains each such pod once. The agent runs ``pods``; create this before they run."""

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._clock = context.clock
        self._keys = context.keys
        self._recorder = context.recorder
        self._namespaces = context.namespaces
        self._found: dict[str, Pod | None] = {}  # by uid; None: already explained
        self._queue = WorkQueue(self._explain, context.clock, name="unelected pods", workers=1)
        context.pods.add_unelected_handler(self._on_pod)

    async def run(self) -> None:
        """Explain, until cancelled."""
        await self._namespaces.synced.wait()
        await self._queue.run()

    def _on_pod(self, pod: Pod) -> None:
        uid = pod.metadata.uid
        if uid in self._found or (phase_of(pod).ended and not self._holds(pod)):
            return
        if len(self._found) >= REMEMBERED:
            del self._found[next(iter(self._found))]
        self._found[uid] = pod
        self._queue.add(uid)

    async def _explain(self, uid: str) -> float | None:
        pod = self._found.get(uid)
        if pod is None:
            return None
        namespace = self._namespaces.get(pod.metadata.namespace)
        why = why_not_elected(pod, namespace, self._keys)
        if pod.spec.scheduler_name == SCHEDULER_NAME and not pod.spec.node_name:
            await self._show(pod, why)
        if self._holds(pod) and not await self._let_go(pod):
            return RETRY_S
        self._recorder.warn(pod, NOT_ELECTED, why)
        self._found[uid] = None
        return None

    def _holds(self, pod: Pod) -> bool:
        """Whether our finalizer keeps the pod, although somebody opened its gate."""
        return self._keys.finalizer in (pod.metadata.finalizers or ())

    async def _let_go(self, pod: Pod) -> bool:
        """Remove our finalizer, as mcs does not delete the pod; False: it was changed meanwhile."""
        meta = pod.metadata
        patch = patch_of(pod, let_go=self._keys.finalizer)
        with contextlib.suppress(NotFound):
            try:
                await patch_pod(self._cluster, pod, patch or {}, "status")
            except Conflict:
                present = await self._cluster.get(PODS, meta.name, namespace=meta.namespace)
                return present.metadata.uid != meta.uid
        return True

    async def _show(self, pod: Pod, why: str) -> None:
        """Show in a waiting pod's condition why no scheduler takes it."""
        at = meta_time(self._clock.now())
        patch = scheduled_condition.condition(pod, reason=NOT_ELECTED, message=why, at=at)
        if patch is not None:
            with contextlib.suppress(NotFound, Conflict):
                await patch_pod(self._cluster, pod, patch, "status")
