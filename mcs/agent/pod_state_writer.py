"""The only module that changes the gate, the hold and the other marks of mcs on a source's pods."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from mcs.errors import Conflict, Forbidden, Invalid
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.pod_state import PodState, get_pod_state
from mcs.kubernetes.pods.optional_metadata import MetadataKey
from mcs.kubernetes.status.status_patch import build_status_patch
from mcs.lifecycle import gate
from mcs.lifecycle.transitions import PodAction, find_transition
from mcs.names import Keys, PlacementId
from mcs.ports import Cluster
from mcs.runtime.optional_writes import patch_pod_skipping_refused_keys
from mcs.runtime.pod_writes import get_pod_key, patch_pod, post_to_pod


class PodStateWriter:
    """A client that applies the transitions of `mcs.lifecycle.transitions` to pods.

    Each method raises `Conflict` if the pod's state does not allow the action or if a precondition
    fails, and another `ClusterError` if the request fails for another reason.
    """

    def __init__(self, cluster: Cluster, keys: Keys) -> None:
        self._cluster = cluster
        self._keys = keys

    async def wait_locally(self, pod: Pod, marks: Json | None = None) -> None:
        """Let the source bind a pod while mcs keeps searching. The pod must have no delegate.

        `marks` can contain additional `labels` and `annotations` for the pod.
        """
        self._check(pod, PodAction.WAIT_LOCALLY)
        patch, marks = self.build_wait_locally_patch(pod), marks or {}
        metadata = get_dict(patch, "metadata")
        merged = {field: get_dict(metadata, field) | get_dict(marks, field) for field in marks}
        await patch_pod(self._cluster, pod, {**patch, "metadata": {**metadata, **merged}})

    def build_wait_locally_patch(self, pod: Pod) -> Json:
        """Return the patch that `wait_locally` sends, which an administrator can also apply."""
        return gate.build_wait_locally_patch(pod, self._keys)

    async def hold(self, pod: Pod, placement: str = "", *, replace_gate: bool = False) -> None:
        """Keep the source from binding a pod. `placement` is empty if the pod is not placed yet."""
        self._check(pod, PodAction.REPLACE_GATE if replace_gate else PodAction.HOLD)
        patch = gate.build_hold_patch(pod, placement, self._keys, replace_gate=replace_gate)
        await patch_pod(self._cluster, pod, patch)

    async def requeue(self, pod: Pod) -> None:
        """Turn a local pod that has a hold and no node into a held proxy."""
        self._check(pod, PodAction.REQUEUE)
        await patch_pod(self._cluster, pod, gate.build_requeue_patch(pod, self._keys))

    async def end_hold(self, pod: Pod, *, keep_finalizer: bool) -> None:
        """Remove the hold label of a pod that cannot be bound anymore."""
        self._check(pod, PodAction.END_HOLD)
        patch = gate.build_end_hold_patch(pod, self._keys, keep_finalizer=keep_finalizer)
        await patch_pod(self._cluster, pod, patch)

    async def run_locally(
        self,
        pod: Pod,
        placement: PlacementId,
        tolerations: Sequence[Json] = (),
        preferences: Sequence[Json] = (),
    ) -> None:
        """Turn a proxy into a local pod, with additional tolerations and preferred nodes."""
        self._check(pod, PodAction.RUN_LOCALLY)
        patch = gate.build_run_local_patch(pod, placement, self._keys, tolerations, preferences)
        await patch_pod(self._cluster, pod, patch)

    async def prepare_binding(self, pod: Pod) -> Pod:
        """Give a proxy the spec that it needs on a virtual node, and return the patched pod."""
        is_gated = self._check(pod, PodAction.PREPARE_BINDING) is PodState.GATED
        build = gate.build_run_remote_patch if is_gated else gate.build_local_to_remote_patch
        patch = build(pod, self._keys)
        try:
            return await patch_pod(self._cluster, pod, patch)
        except (Forbidden, Invalid):
            # The delegate runs already, so a policy on tolerations must not stop the binding.
            patch = gate.omit_virtual_node_toleration(patch, pod, self._keys)
            return await patch_pod(self._cluster, pod, patch)

    async def bind(self, pod: Pod, node: str, annotations: Mapping[str, str] | None = None) -> None:
        """Bind a prepared pod to a virtual node, and set `annotations` in the same request."""
        self._check(pod, PodAction.BIND)
        binding = gate.build_remote_binding(pod, node, self._keys, annotations)
        await post_to_pod(self._cluster, pod, "binding", binding)

    async def bind_instead_of_holding(self, pod: Pod, node: str) -> None:
        """Bind a pod that has neither a gate nor a delegate to a virtual node.

        kube-scheduler may bind the pod to a real node between the two requests.
        """
        self._check(pod, PodAction.PREPARE_BINDING)
        await patch_pod(self._cluster, pod, gate.build_local_to_remote_patch(pod, self._keys))
        await self.bind(pod, node)

    async def cancel_binding(self, pod: Pod) -> None:
        """Undo an incomplete `bind_instead_of_holding` if the local pod can no longer move."""
        if patch := gate.build_undo_local_to_remote_patch(pod, self._keys):
            await patch_pod(self._cluster, pod, patch)

    async def disown(self, pod: Pod) -> None:
        """Remove the finalizer from a former proxy whose gate another client has removed."""
        # Mark the pod as local, or a restarted agent would adopt it once the finalizer is gone.
        mark = {self._keys.force_local_annotation: "true"}
        patch = build_status_patch(pod, annotations=mark, let_go=self._keys.proxy_finalizer)
        await patch_pod(self._cluster, pod, patch or {}, "status")

    async def write_status(self, pod: Pod, patch: Json) -> tuple[Pod, dict[MetadataKey, str]]:
        """Apply a status patch, which also removes the finalizer if the proxy was released.

        Returns:
            The patched pod, and the error message for each label or annotation that was refused.
        """
        return await patch_pod_skipping_refused_keys(
            self._cluster, pod, patch, self._keys, "status"
        )

    def _check(self, pod: Pod, action: PodAction) -> PodState:
        """Return a pod's state, after checking that the transition table allows the action."""
        state = get_pod_state(pod, self._keys)
        if find_transition(state, action) is None:
            message = f"pod {get_pod_key(pod)} is {state}, so the action '{action}' does not apply"
            raise Conflict(message, code=409)
        return state
