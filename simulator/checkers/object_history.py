"""The current and past pods and nodes of all clusters.

This module reads the raw manifests, and shares no code with the agent's observers.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field

from mcs.kubernetes.kinds import NODES, PODS
from mcs.names import GATE, PROVIDER, SCHEDULER_NAME, VIRTUAL_NODE_PREFIX, VIRTUAL_NODE_TAINT, Keys
from mcs.ports import WatchEventType
from mcs.testing.api_server import Json
from mcs.testing.api_server.cluster import MemoryCluster

ENDED = {"Succeeded", "Failed"}


@dataclass
class TrackedPod:
    """The latest manifest of one pod, together with its role and the phases that it went through.

    Attributes:
        cluster: The cluster that contains the pod.
        uid: The UID of the pod.
        namespace: The namespace of the pod.
        name: The name of the pod.
        seen_s: The time at which the pod was first observed.
        manifest: The latest manifest.
        proxy_uid: For a delegate, the UID of its proxy.
        attempt: For a delegate, the attempt number of its placement.
        source: For a delegate, its source cluster.
        elected: Whether the pod is currently a proxy.
        local: Whether the pod is an elected pod that runs in its source cluster as its own
            delegate.
        was_local: Whether the pod was placed locally, but an older agent gave that placement up
            by binding the pod to a virtual node.
        waits_locally: Whether the pod is a proxy that mcs has left to the schedulers of its source.
        held: Whether the pod has the hold label.
        deleted_s: The time at which the pod got its deletion timestamp, if it has one.
        gone: Whether the pod has been removed from the API server.
        phases: Every phase that the pod has had, in order.
    """

    cluster: str
    uid: str
    namespace: str
    name: str
    seen_s: float
    manifest: Json
    proxy_uid: str = ""
    attempt: str = ""
    source: str = ""
    elected: bool = False
    local: bool = False
    was_local: bool = False
    waits_locally: bool = False
    held: bool = False
    deleted_s: float | None = None
    gone: bool = False
    phases: list[str] = field(default_factory=list)

    @property
    def placement(self) -> str:
        """The ID of a delegate's placement, in the form `<proxy uid>.<attempt>`."""
        return f"{self.proxy_uid}.{self.attempt}"

    @property
    def phase(self) -> str:
        """The pod's current `status.phase`."""
        return self.phases[-1] if self.phases else "Pending"

    @property
    def ended(self) -> bool:
        """Whether the pod has succeeded or failed."""
        return self.phase in ENDED

    @property
    def node(self) -> str:
        """The name of the node that the pod is bound to, or empty if it is not bound."""
        return str(self.manifest["spec"].get("nodeName") or "")

    @property
    def on_real_node(self) -> bool:
        """Whether the pod is bound to a node that is not a virtual node."""
        return bool(self.node) and not self.node.startswith(VIRTUAL_NODE_PREFIX)

    @property
    def started(self) -> bool:
        """Whether the pod's status has ever shown that one of its containers ran."""
        statuses = (self.manifest.get("status") or {}).get("containerStatuses") or ()
        states = [each.get("state") or {} for each in statuses]
        ran = any((state.get("terminated") or {}).get("startedAt") for state in states)
        return ran or "Running" in self.phases or "Succeeded" in self.phases

    @property
    def deleting(self) -> bool:
        """Whether the pod has a deletion timestamp."""
        return "deletionTimestamp" in self.manifest["metadata"]

    @property
    def could_run(self) -> bool:
        """Whether a container of the pod is running or may still start.

        This is false for a terminating pod without a node, because such a pod cannot be bound.
        """
        return not self.gone and not self.ended and bool(self.node or not self.deleting)

    def __str__(self) -> str:
        suffix = f", {self.placement}" if self.proxy_uid else ""
        return f"{self.cluster}/{self.namespace}/{self.name} ({self.uid}{suffix})"


PodListener = Callable[[WatchEventType, TrackedPod, Json | None], None]


class ObjectHistory:
    """A record of all pods and nodes of all clusters, which is updated on every write.

    Attributes:
        pods: Every pod that has ever existed, by UID.
        proxies: Every pod that was created or adopted as a proxy, by UID, unless a user removed its
            mcs gate.
        delegates: Every delegate that a proxy has ever had, by proxy UID.
        names: The most recent pod with each cluster, namespace and name.
        nodes: The manifests of the existing nodes, by cluster and name.
        gone_nodes: The last manifests of the deleted nodes, by cluster and name.
        ungated_by_user: The UIDs of the pods whose mcs scheduling gate a user removes.
        pod_listeners: Callbacks for each change of a pod, which also receive its previous manifest.
        write_listeners: Callbacks for each write of any object, which receive the cluster, the
            resource and the manifest.
    """

    def __init__(
        self, clusters: Mapping[str, MemoryCluster], keys: Keys, now_s: Callable[[], float]
    ) -> None:
        self.pods: dict[str, TrackedPod] = {}
        self.proxies: dict[str, TrackedPod] = {}
        self.delegates: dict[str, list[TrackedPod]] = {}
        self.names: dict[tuple[str, str, str], TrackedPod] = {}
        self.nodes: dict[str, dict[str, Json]] = {name: {} for name in clusters}
        self.gone_nodes: dict[tuple[str, str], Json] = {}
        self.ungated_by_user: set[str] = set()
        self.pod_listeners: list[PodListener] = []
        self.write_listeners: list[Callable[[str, str, Json], None]] = []
        self._clusters, self._keys, self._now_s = clusters, keys, now_s

    def start(self) -> None:
        """Record the existing nodes and pods, and subscribe to all later changes."""
        for name, cluster in self._clusters.items():
            for kind in (NODES, PODS):
                for manifest in cluster.objects(kind):
                    self._on_write(name, WatchEventType.ADDED, kind.path(), manifest, None)
            cluster.observers.append(self._create_observer(name))

    def list_pods_on_node(self, cluster: str, node: str) -> list[TrackedPod]:
        """List the existing pods that are bound to a node."""
        return [
            pod
            for pod in self.pods.values()
            if pod.cluster == cluster and pod.node == node and not pod.gone
        ]

    def _create_observer(
        self, cluster: str
    ) -> Callable[[WatchEventType, str, Json, Json | None], None]:
        def observe(
            change: WatchEventType, resource: str, manifest: Json, before: Json | None
        ) -> None:
            self._on_write(cluster, change, resource, manifest, before)

        return observe

    def _on_write(
        self,
        cluster: str,
        change: WatchEventType,
        resource: str,
        manifest: Json,
        before: Json | None,
    ) -> None:
        if resource == PODS.path():
            self._on_pod_change(cluster, change, manifest, before)
        elif resource == NODES.path():
            name = manifest["metadata"]["name"]
            if change is WatchEventType.DELETED:
                self.gone_nodes[cluster, name] = self.nodes[cluster].pop(name)
            else:
                self.nodes[cluster][name] = manifest
        for listener in self.write_listeners:
            listener(cluster, resource, manifest)

    def _on_pod_change(
        self, cluster: str, change: WatchEventType, manifest: Json, before: Json | None
    ) -> None:
        """Update the history and the role of a changed pod, and notify the listeners."""
        metadata = manifest["metadata"]
        pod = self.pods.get(metadata["uid"])
        if pod is None:
            pod = self._add_pod(cluster, manifest)
        pod.manifest, pod.gone = manifest, change is WatchEventType.DELETED
        pod.held = self._keys.hold_label in (metadata.get("labels") or {})
        if pod.deleting and pod.deleted_s is None:
            pod.deleted_s = self._now_s()
        self._update_role(pod, before)
        phase = (manifest.get("status") or {}).get("phase") or "Pending"
        if phase != pod.phase or not pod.phases:
            pod.phases.append(phase)
        for listener in self.pod_listeners:
            listener(change, pod, before)

    def _update_role(self, pod: TrackedPod, before: Json | None) -> None:
        """Update whether a changed pod is a proxy, a local pod or an ordinary pod."""
        manifest = pod.manifest
        annotations = manifest["metadata"].get("annotations") or {}
        uid, _, attempt = annotations.get(self._keys.placement_annotation, "").rpartition(".")
        pod.waits_locally = (uid, attempt) == (pod.uid, "waiting")
        is_local = uid == pod.uid and not pod.waits_locally
        if is_local and not pod.local:
            # The proxy was placed in its source cluster, so it becomes its own delegate.
            pod.elected, pod.local = False, True
            pod.proxy_uid, pod.attempt, pod.source = uid, attempt, pod.cluster
            self.delegates.setdefault(pod.proxy_uid, []).append(pod)
        elif (
            pod.uid in self.ungated_by_user
            and before
            and not pod.waits_locally
            and _is_ungated(before["spec"], manifest["spec"])
        ):
            # A user removed the mcs gate, so the proxy becomes an ordinary pod.
            pod.elected = False
            del self.proxies[pod.uid]
        elif pod.local and not is_local:
            # The local placement was given up, so the pod becomes a proxy again.
            pod.elected, pod.local, pod.was_local = True, False, not pod.waits_locally
            self.delegates[pod.proxy_uid].remove(pod)
            pod.proxy_uid = pod.attempt = pod.source = ""
        elif pod.waits_locally and not pod.elected:
            # The agent has adopted a pod that became an ordinary pod during an outage.
            pod.elected = True
            self.proxies[pod.uid] = pod

    def _add_pod(self, cluster: str, manifest: Json) -> TrackedPod:
        """Start the history of a new pod, and classify it as a delegate, a proxy or neither."""
        metadata, keys = manifest["metadata"], self._keys
        labels, annotations = metadata.get("labels") or {}, metadata.get("annotations") or {}
        key = (metadata["namespace"], metadata["name"])
        pod = TrackedPod(cluster, metadata["uid"], *key, self._now_s(), manifest)
        self.pods[pod.uid] = self.names[cluster, *key] = pod
        if labels.get(keys.proxy_uid_label) and labels.get(keys.source_label):
            pod.proxy_uid, pod.source = labels[keys.proxy_uid_label], labels[keys.source_label]
            pod.attempt = labels.get(keys.attempt_label, "")
            self.delegates.setdefault(pod.proxy_uid, []).append(pod)
        elif keys.elect_annotation in annotations and (
            manifest["spec"].get("schedulerName") == SCHEDULER_NAME or _is_gated(manifest["spec"])
        ):
            pod.elected = True
            self.proxies[pod.uid] = pod
        return pod


def list_other_gates(spec: Json) -> list[Json]:
    """List the scheduling gates of a pod, except for the gate of mcs."""
    return [gate for gate in spec.get("schedulingGates") or () if gate["name"] != GATE]


def _is_gated(spec: Json) -> bool:
    return {"name": GATE} in (spec.get("schedulingGates") or ())


def _is_ungated(before: Json, after: Json) -> bool:
    """Return whether the mcs gate was removed without restricting the pod to a virtual node."""
    virtual_only = VIRTUAL_NODE_TAINT in (after.get("nodeSelector") or {})
    return _is_gated(before) and not _is_gated(after) and not virtual_only


def uses_volume_claim(spec: Json) -> bool:
    """Return whether a pod uses a PersistentVolumeClaim."""
    return any("persistentVolumeClaim" in volume for volume in spec.get("volumes") or ())


def is_virtual(node: Json) -> bool:
    """Return whether a Node is a virtual node of mcs."""
    return (node["metadata"].get("labels") or {}).get(VIRTUAL_NODE_TAINT) == PROVIDER
