"""Adoption of the ordinary pods that mount a claim whose data is in another cluster.

No node of the source matches the claim's placeholder volume, so kube-scheduler cannot bind such a
pod. The pod is therefore adopted at once, and also in a source that is not a target.
"""

from __future__ import annotations

from typing import Final

from mcs.admission.claim_election import build_claim_election_marks, explain_cannot_follow
from mcs.admission.not_elected import NOT_ELECTED
from mcs.agent.context import AgentContext
from mcs.agent.feedback.adoption import RETRY_S, PodAdopter
from mcs.errors import Forbidden, Invalid, NotFound
from mcs.kubernetes.json_data import get_dict
from mcs.kubernetes.kinds import PODS, Pod
from mcs.kubernetes.pods.mounted_claims import list_mounted_claims
from mcs.runtime.workqueue import WorkQueue

# If a pod cannot run in its claim's cluster, it is checked again at this interval, because its
# Namespace object may change.
RECHECK_S: Final = 60.0


class ClaimFollowerController:
    """A controller that turns ordinary pods into proxies if they mount a remote claim.

    If that is not possible, the controller warns that the pod cannot start. Create the controller
    before the informers start, so that it misses no event.
    """

    def __init__(self, context: AgentContext) -> None:
        self._context = context
        self._adopter = PodAdopter(context)
        self._queue = WorkQueue(self._reconcile, context.clock, name="claim followers", workers=4)
        # The last warning for each pod's UID. "" stands for a first refusal of the adoption.
        self._warnings: dict[str, str] = {}
        context.pods.on_claim_user = self._on_pod
        context.storage.subscribe(self._on_claim)

    async def run(self) -> None:
        """Reconcile the pods until cancelled."""
        await self._context.namespaces.synced.wait()
        await self._context.cluster_status.caught_up.wait()
        await self._queue.run()

    def _on_claim(self, namespace: str, name: str) -> None:
        for pod in self._context.pods.claim_users.list_users(namespace, name):
            self._on_pod(pod)

    def _on_pod(self, pod: Pod) -> None:
        if self._context.storage.has_remote_claims(pod.metadata.namespace):
            self._queue.add(pod.metadata.uid)

    async def _reconcile(self, uid: str) -> float | None:
        pod, retry_s = self._context.pods.claim_users.pods.get(uid), None
        if pod is not None and (remote := self._find_remote_claim(pod)):
            retry_s = await self._follow(pod, *remote)
        if retry_s is None:
            self._warnings.pop(uid, None)
        return retry_s

    def _find_remote_claim(self, pod: Pod) -> tuple[str, str] | None:
        """Return the name and the cluster of a pod's first remote claim, or None."""
        for name in list_mounted_claims(pod):
            if location := self._context.storage.find_remote_location(pod.metadata.namespace, name):
                return name, location.cluster
        return None

    async def _follow(self, pod: Pod, claim: str, cluster: str) -> float | None:
        context, meta, keys = self._context, pod.metadata, self._context.keys
        try:
            manifest = await context.cluster.read(PODS, meta.name, namespace=meta.namespace)
        except NotFound:
            return None
        namespace, labels = context.namespaces.get(meta.namespace), context.settings.all_labels
        problem = explain_cannot_follow(pod, get_dict(manifest, "spec"), namespace, keys, labels)
        if not problem:
            marks = build_claim_election_marks(pod, claim, cluster, keys)
            try:
                return await self._adopter.make_proxy(pod, marks)
            except (Forbidden, Invalid) as error:
                # The admission policy reads the claim from a cache, which may lag for a moment.
                if meta.uid not in self._warnings:
                    self._warnings[meta.uid] = ""
                    return RETRY_S
                problem = (
                    "cannot run there, because mcs may not update the pod. Create the pod again "
                    f"with the annotation {keys.elect_annotation}. The error was: {error}"
                )
        message = f"the data of claim {claim} is in cluster {cluster}, but the pod {problem}"
        if self._warnings.get(meta.uid) != message:
            self._warnings[meta.uid] = message
            context.recorder.warn(pod, NOT_ELECTED, message)
        return RECHECK_S
