"""Stand-ins for the third-party controllers that act on the pods of a variant.

- A gate controller removes the gate `timed` after a delay. It removes the gate `last` only if no
  other gate is left, as Volcano does. When it removes the gate `selecting`, it also adds a node
  selector, as Kueue does.
- An autoscaler adds one node at a time while a pod is unschedulable, up to a maximum.
- A kubelet rejects every pod.
- An operator creates a Secret or ConfigMap in the source after a delay. It can instead wait until
  a pod has a node in the source, as the Secrets Store CSI driver does.
"""

import time

from tests.differential.case_setup import ignore_status
from tests.differential.cases import SOURCE
from tests.differential.nodes import build_case_node, get_max_nodes
from tests.differential.workloads import GATE_PREFIX, LATE_NAME, SSD_LABELS

GATE_DELAY_S = 2.0
BOOT_S = 3.0
LATE_DELAYS_S = {"soon": 4.0, "later": 25.0}
_REJECTION = {
    "phase": "Failed",
    "reason": "SysctlForbidden",
    "message": 'Pod was rejected: forbidden sysctl: "kernel.msgmax" not allowlisted',
}


class StandIns:
    """The controllers of one variant in one cluster."""

    def __init__(self, api, variant, cluster):
        self._api, self._variant, self._cluster = api, variant, cluster
        self._setup = variant.clusters[cluster]
        self._nodes = self._setup.nodes
        self._boot_ends_s = None
        self._first_seen_s = {}
        self._late_object = variant.case.workload.late_object if cluster == SOURCE else ""

    @property
    def is_scaling_up(self):
        return self._boot_ends_s is not None

    @property
    def has_grown_unknown_pool(self):
        return self._setup.autoscaler == "unknown" and self._nodes > self._setup.nodes

    async def reconcile(self, pods):
        """Take the steps that are due for the existing pods of the variant."""
        pods = [pod for pod in pods if pod.cluster == self._cluster]
        for pod in pods:
            # If the pod has changed or is gone, the next call sees its new state.
            with ignore_status(404, 409):
                await self._remove_gates(pod)
                if self._setup.rejects_pods and pod.has_real_node and pod.phase == "Pending":
                    await self._api.merge(f"{pod.path}/status", {"status": _REJECTION})
        if self._setup.autoscaler not in {"", "broken"}:
            await self._scale_up(pods)
        if self._late_object and pods and self._is_late_object_due(pods):
            path = f"/api/v1/namespaces/{self._variant.namespace}/{self._late_object}"
            await self._api.create(path, {"metadata": {"name": LATE_NAME}})
            self._late_object = ""

    def _is_late_object_due(self, pods):
        trigger = self._variant.case.workload.late_trigger
        if trigger == "bound":
            return any(pod.has_real_node for pod in pods)
        return time.monotonic() - min(self._first_seen_s.values()) >= LATE_DELAYS_S[trigger]

    async def _remove_gates(self, pod):
        metadata, now_s = pod.manifest["metadata"], time.monotonic()
        if now_s - self._first_seen_s.setdefault(metadata["uid"], now_s) < GATE_DELAY_S:
            return
        due = {GATE_PREFIX + "timed", GATE_PREFIX + "selecting"}
        if len(pod.gates) == 1:
            due.add(GATE_PREFIX + "last")
        if due.isdisjoint(pod.gates):
            return
        spec = {"schedulingGates": [{"name": name} for name in pod.gates if name not in due]}
        if GATE_PREFIX + "selecting" in pod.gates:
            spec["nodeSelector"] = SSD_LABELS
        precondition = {"resourceVersion": metadata["resourceVersion"]}
        # Like a real controller, this stand-in retries if admission refuses its update.
        with ignore_status(403, 422, 500):
            await self._api.merge(pod.path, {"metadata": precondition, "spec": spec})

    async def _scale_up(self, pods):
        now_s = time.monotonic()
        if self._boot_ends_s is None:
            has_room = self._nodes < get_max_nodes(self._variant, self._cluster)
            if has_room and any(pod.is_unschedulable for pod in pods):
                self._boot_ends_s = now_s + BOOT_S
        elif now_s >= self._boot_ends_s:
            node = build_case_node(self._variant, self._cluster, self._nodes)
            await self._api.create("/api/v1/nodes", node)
            self._nodes, self._boot_ends_s = self._nodes + 1, None
