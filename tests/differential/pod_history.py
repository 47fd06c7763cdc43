"""Records the pods of all workloads through one watch for each cluster."""

import asyncio
from collections import defaultdict
from dataclasses import dataclass, field

from mcs.names import is_virtual_node_name
from tests.control_planes.pod_recorder import PodRecorder
from tests.differential.workloads import APP_LABELS, KEYS


@dataclass
class WatchedPod:
    """The latest state of a pod, and whether any earlier state showed a started container."""

    cluster: str
    manifest: dict = field(default_factory=dict)
    has_started: bool = False
    is_gone: bool = False
    is_evicted: bool = False

    @property
    def name(self):
        return self.manifest["metadata"]["name"]

    @property
    def path(self):
        return f"/api/v1/namespaces/{self.manifest['metadata']['namespace']}/pods/{self.name}"

    @property
    def owner_uid(self):
        """The uid of the pod that the user or the workload's controller created."""
        metadata = self.manifest["metadata"]
        return metadata["labels"].get(KEYS.proxy_uid_label, metadata["uid"])

    @property
    def is_delegate(self):
        return self.owner_uid != self.manifest["metadata"]["uid"]

    @property
    def node(self):
        return self.manifest["spec"].get("nodeName", "")

    @property
    def has_real_node(self):
        return bool(self.node) and not is_virtual_node_name(self.node)

    @property
    def phase(self):
        return self.manifest["status"].get("phase")

    @property
    def gates(self):
        return [gate["name"] for gate in self.manifest["spec"].get("schedulingGates", ())]

    @property
    def conditions(self):
        return self.manifest["status"].get("conditions", ())

    @property
    def is_unschedulable(self):
        return not self.node and any(c.get("reason") == "Unschedulable" for c in self.conditions)

    def __str__(self):
        metadata = self.manifest["metadata"]
        state = "deleted" if self.is_gone else f"{self.phase}, gates {self.gates}"
        lines = [
            f"{self.cluster}/{metadata['namespace']}/{self.name}: {state}, node {self.node!r}",
            *(
                f"    {each['type']}: {each.get('reason')}: {each.get('message', '')}"
                for each in self.conditions
                if each["status"] != "True" and each.get("message")
            ),
        ]
        return "\n".join(lines)


class PodHistory(PodRecorder):
    """The pods that each workload has ever had. Only the event loop's thread changes them."""

    def __init__(self, planes):
        super().__init__(planes)
        self._loop = asyncio.get_running_loop()
        self._pods = defaultdict(dict)

    def list_pods(self, namespace):
        """Return a workload's pods and delegates in all clusters, including deleted pods."""
        return list(self._pods[namespace].values())

    def list_existing_pods(self, namespace):
        return [pod for pod in self.list_pods(namespace) if not pod.is_gone]

    def _see(self, cluster, item, *, gone):
        if APP_LABELS.items() <= item["metadata"].get("labels", {}).items():
            self._loop.call_soon_threadsafe(self._record, cluster, item, gone)

    def _record(self, cluster, item, is_gone):
        metadata = item["metadata"]
        pod = self._pods[metadata["namespace"]].setdefault(metadata["uid"], WatchedPod(cluster))
        pod.manifest, pod.is_gone = item, is_gone
        pod.is_evicted |= any(c.get("reason") == "EvictionByEvictionAPI" for c in pod.conditions)
        pod.has_started |= any(
            state.get("startedAt")
            for container in item["status"].get("containerStatuses", ())
            for state in container["state"].values()
        )
