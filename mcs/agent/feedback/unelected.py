"""Warnings for pods that have mcs settings but that the webhook did not turn into proxies.

Such a pod has an mcs annotation or names the mcs scheduler, but the webhook did not see it or did
not change it when it was created. A pod that can still be placed is adopted (see `adoption`). Every
other pod gets an Event with the cause and the remedy. If it waits for the mcs scheduler, it also
gets a condition, because no other component explains that wait.
"""

from __future__ import annotations

import contextlib
from typing import Final

from mcs.admission.not_elected import NOT_ELECTED, explain_not_elected
from mcs.agent.context import AgentContext
from mcs.agent.feedback.adoption import ADOPT_AFTER_S, PodAdopter
from mcs.agent.pod_state_writer import PodStateWriter
from mcs.errors import Conflict, NotFound
from mcs.kubernetes.kinds import PODS, Pod
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pod_state import has_finalizer
from mcs.kubernetes.status import scheduled_condition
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
    """A controller that adopts or warns about pods that have mcs settings but are not proxies.

    Create it before the pod informer starts, so that it misses no event.
    """

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._clock = context.clock
        self._keys = context.keys
        self._recorder = context.recorder
        self._namespaces = context.namespaces
        # The pods that have mcs settings but were not elected, and are not handled yet, by uid.
        self._pods: dict[str, Pod] = {}
        # The uids of the pods that already have a warning, oldest first.
        self._warned: dict[str, None] = {}
        self._cluster_status = context.cluster_status
        self._adopter = PodAdopter(context)
        self._queue = WorkQueue(self._reconcile, context.clock, name="unelected pods", workers=4)
        context.pods.add_missed_webhook_handler(self._on_pod)

    async def run(self) -> None:
        """Record warnings for unelected pods until cancelled."""
        await self._namespaces.synced.wait()
        await self._cluster_status.caught_up.wait()
        await self._queue.run()

    def _on_pod(self, pod: Pod) -> None:
        uid = pod.metadata.uid
        if uid in self._pods or uid in self._warned:
            return
        if get_phase(pod).ended and not has_finalizer(pod, self._keys):
            return
        self._pods[uid] = pod
        self._queue.add_after(uid, ADOPT_AFTER_S if self._adopter.may_adopt(pod) else 0.0)

    async def _reconcile(self, uid: str) -> float | None:
        pod = self._pods.get(uid)
        if pod is None:
            return None
        outcome = await self._adopter.adopt(pod) if self._adopter.may_adopt(pod) else pod
        if isinstance(outcome, float):
            return outcome
        if outcome is not None and (retry_s := await self._explain(outcome)):
            return retry_s
        del self._pods[uid]
        if outcome is not None:
            self._warned[uid] = None
            if len(self._warned) > MAX_REMEMBERED_PODS:
                del self._warned[next(iter(self._warned))]
        return None

    async def _explain(self, pod: Pod) -> float | None:
        namespace = self._namespaces.get(pod.metadata.namespace)
        message = explain_not_elected(pod, namespace, self._keys)
        if pod.spec.scheduler_name == SCHEDULER_NAME and not pod.spec.node_name:
            await self._set_condition(pod, message)
        if has_finalizer(pod, self._keys) and not await self._remove_finalizer(pod):
            return RETRY_S
        self._recorder.warn(pod, NOT_ELECTED, message)
        return None

    async def _remove_finalizer(self, pod: Pod) -> bool:
        """Remove the mcs finalizer, which would block deletion. Return False to request a retry."""
        meta = pod.metadata
        with contextlib.suppress(NotFound):
            try:
                await PodStateWriter(self._cluster, self._keys).disown(pod)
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
