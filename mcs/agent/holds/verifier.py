"""Verification that the API server refuses to bind a held pod.

The API server enforces a hold from its own caches, so a hold takes effect with a delay. A
Binding that was admitted just before that can also be stored a little later. A delegate may
therefore be created only after these steps:

1. The hold list of the namespace, if there is a list, contains the hold (see `hold_lists`).
2. The API server refuses a dry run of a Binding.
3. `SETTLE_S` pass, in which other API servers catch up and admitted Bindings are stored.
4. A fresh read shows that the pod is still held and has no node.

The namespace controller of Kubernetes waits for the same reason before it empties a namespace.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from mcs.admission.hold_policy import HOLD_MESSAGE
from mcs.agent.holds.hold_lists import HoldListController
from mcs.errors import Conflict, Forbidden
from mcs.kubernetes.kinds import PODS, Pod
from mcs.kubernetes.nodes.virtual_nodes import build_binding
from mcs.kubernetes.pod_state import PodState, find_hold, get_pod_state
from mcs.names import Keys
from mcs.ports import Clock, Cluster

SETTLE_S: Final = 2.0
# The delay between two dry runs.
RETRY_S: Final = 0.25
# If a hold has no effect for this long, a policy is missing or the hold list cannot be written.
ENFORCEMENT_TIMEOUT_S: Final = 15.0


@dataclass
class _Verification:
    """The progress of verifying one hold. The times are monotonic."""

    hold: str
    started_s: float
    refused_s: float | None = None
    is_complete: bool = False


class HoldVerifier:
    """A record of the holds that the API server is known to enforce, by pod uid."""

    def __init__(self, cluster: Cluster, clock: Clock, keys: Keys) -> None:
        self._cluster = cluster
        self._clock = clock
        self._keys = keys
        self._verifications: dict[str, _Verification] = {}
        self._lists = HoldListController(cluster, clock, keys)

    async def run(self) -> None:
        """Maintain the hold lists, on which the verification depends, until cancelled."""
        await self._lists.run()

    def is_verified(self, uid: str, hold: str) -> bool:
        """Return whether the source cannot bind a pod as long as the pod has this hold."""
        known = self._verifications.get(uid)
        return known is not None and known.hold == hold and known.is_complete

    def is_ineffective(self, uid: str) -> bool:
        """Return whether the API server has ignored the hold of a pod for too long."""
        known = self._verifications.get(uid)
        if known is None or known.is_complete or known.refused_s is not None:
            return False
        return self._clock.monotonic() - known.started_s >= ENFORCEMENT_TIMEOUT_S

    def forget(self, uid: str) -> None:
        """Forget the hold of a pod, before that hold is removed."""
        self._verifications.pop(uid, None)

    async def verify(self, pod: Pod, hold: str, virtual_node: str) -> float | None:
        """Take the next step in verifying a hold, and return the seconds until the following one.

        Args:
            pod: The held pod.
            hold: The value of its hold label.
            virtual_node: The virtual node of the cluster in which the pod is placed.

        Raises:
            ClusterError: A request failed. A retry may succeed.
        """
        uid, now_s = pod.metadata.uid, self._clock.monotonic()
        known = self._verifications.get(uid)
        if known is None or known.hold != hold:
            is_gated = get_pod_state(pod, self._keys) is PodState.GATED
            known = self._verifications[uid] = _Verification(hold, now_s, is_complete=is_gated)
        if known.is_complete:
            return None
        if known.refused_s is None:
            is_durable = await self._lists.is_hold_durable(pod)
            if is_durable and await self._is_binding_refused(pod, virtual_node):
                known.refused_s = self._clock.monotonic()
                return SETTLE_S
            return RETRY_S
        if (remaining_s := known.refused_s + SETTLE_S - now_s) > 0:
            return max(remaining_s, RETRY_S)
        meta = pod.metadata
        current = await self._cluster.get(PODS, meta.name, namespace=meta.namespace)
        known.is_complete = not current.spec.node_name and find_hold(current, self._keys) == hold
        return None

    async def _is_binding_refused(self, pod: Pod, node: str) -> bool:
        meta = pod.metadata
        try:
            await self._cluster.create(
                PODS,
                build_binding(pod, node),
                namespace=meta.namespace,
                name=meta.name,
                subresource="binding",
                dry_run=True,
            )
        except Forbidden as error:
            if HOLD_MESSAGE not in error.message:
                raise
            return True
        except Conflict:
            # The pod was bound or deleted, which the pod watch will report.
            return False
        return False
