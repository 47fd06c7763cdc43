"""Warnings for pods that have mcs settings but that the webhook did not turn into proxies.

Such a pod has an mcs annotation or names the mcs scheduler, but the webhook did not see it or did
not change it when it was created. Each pod gets an Event with the cause and the remedy. If it waits
for the mcs scheduler, it also gets a condition, because no other component explains that wait.
"""

from __future__ import annotations

import contextlib
from typing import Final

from mcs.agent.context import AgentContext
from mcs.errors import Conflict, NotFound
from mcs.kubernetes.admission.not_elected import NOT_ELECTED, explain_not_elected
from mcs.kubernetes.kinds import PODS, Pod
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.status import scheduled_condition
from mcs.kubernetes.status.status_patch import build_status_patch
from mcs.names import SCHEDULER_NAME
from mcs.runtime.pod_writes import patch_pod
from mcs.runtime.timestamps import format_metav1_time
from mcs.runtime.workqueue import WorkQueue

# How many pods are remembered as already warned about. A pod that is dropped from this record may
# get the same warning Event again.
MAX_REMEMBERED_PODS: Final = 10_000
# The retry delay after a conflict.
RETRY_S: Final = 1.0


class UnelectedPodReporter:
    """A controller that warns about pods that have mcs settings but did not become proxies.

    Each pod gets one Event that explains why it was not elected.

    Create it before the pod informer starts, so that it misses no event.
    """

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._clock = context.clock
        self._keys = context.keys
        self._recorder = context.recorder
        self._namespaces = context.namespaces
        # The pods that have mcs settings but were not elected, by uid. After the warning Event for
        # a pod is recorded, its value is set to None.
        self._pods: dict[str, Pod | None] = {}
        self._queue = WorkQueue(self._explain, context.clock, name="unelected pods", workers=1)
        context.pods.add_missed_webhook_handler(self._on_pod)

    async def run(self) -> None:
        """Record warnings for unelected pods until cancelled."""
        await self._namespaces.synced.wait()
        await self._queue.run()

    def _on_pod(self, pod: Pod) -> None:
        uid = pod.metadata.uid
        if uid in self._pods or (get_phase(pod).ended and not self._has_finalizer(pod)):
            return
        if len(self._pods) >= MAX_REMEMBERED_PODS:
            del self._pods[next(iter(self._pods))]
        self._pods[uid] = pod
        self._queue.add(uid)

    async def _explain(self, uid: str) -> float | None:
        pod = self._pods.get(uid)
        if pod is None:
            return None
        namespace = self._namespaces.get(pod.metadata.namespace)
        message = explain_not_elected(pod, namespace, self._keys)
        if pod.spec.scheduler_name == SCHEDULER_NAME and not pod.spec.node_name:
            await self._set_condition(pod, message)
        if self._has_finalizer(pod) and not await self._remove_finalizer(pod):
            return RETRY_S
        self._recorder.warn(pod, NOT_ELECTED, message)
        self._pods[uid] = None
        return None

    def _has_finalizer(self, pod: Pod) -> bool:
        """Return whether a pod still has the mcs finalizer, although it is not a proxy.

        This happens when another client removes the pod's scheduling gate.
        """
        return self._keys.proxy_finalizer in (pod.metadata.finalizers or ())

    async def _remove_finalizer(self, pod: Pod) -> bool:
        """Remove the mcs finalizer, which would block deletion. Return False to request a retry."""
        meta = pod.metadata
        patch = build_status_patch(pod, let_go=self._keys.proxy_finalizer)
        with contextlib.suppress(NotFound):
            try:
                await patch_pod(self._cluster, pod, patch or {}, "status")
            except Conflict:
                # The patch conflicted. Retry it, unless the pod was replaced by a new pod with the
                # same name.
                current = await self._cluster.get(PODS, meta.name, namespace=meta.namespace)
                return current.metadata.uid != meta.uid
        return True

    async def _set_condition(self, pod: Pod, message: str) -> None:
        """Set the `PodScheduled` condition of a Pending pod to explain why it is not scheduled."""
        at = format_metav1_time(self._clock.now())
        patch = scheduled_condition.build_waiting_condition_patch(
            pod, reason=NOT_ELECTED, message=message, at=at
        )
        if patch is not None:
            with contextlib.suppress(NotFound, Conflict):
                await patch_pod(self._cluster, pod, patch, "status")
