"""Checks of the Secrets that mcs copies to a target cluster for its delegates.

- I2: A delegate is created only after its Secrets exist in the target, with the same content as in
  the source. At the end of a run, no unused copies remain.
- I7: mcs deletes a Secret only if it is a copy that no delegate uses.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mcs.kubernetes.kinds import SECRETS
from mcs.names import Keys
from mcs.ports import WatchEventType
from mcs.testing.api_server import Json
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.api_server.registry import Request
from simulator.checkers.object_history import ObjectHistory, TrackedPod
from simulator.checkers.violations import Violations


class SecretCopyChecker:
    """A checker of the creation and deletion of Secret copies in target clusters."""

    def __init__(
        self,
        clusters: Mapping[str, MemoryCluster],
        history: ObjectHistory,
        keys: Keys,
        violations: Violations,
    ) -> None:
        self._clusters, self._history = clusters, history
        self._keys, self._violations = keys, violations
        # A deletion is checked after the Secret is gone, so keep the last manifest of each Secret.
        self._last_manifests: dict[tuple[str, str], Json] = {}
        history.write_listeners.append(self._on_object_write)
        history.pod_listeners.append(self._on_pod_change)

    def list_unused(self) -> list[str]:
        """List the Secret copies that no delegate uses."""
        return [
            f"the copy {cluster}/{name}"
            for cluster in self._clusters
            for name, secret in self._list_secrets(cluster).items()
            if self._is_copy(secret) and not any(self._find_users(cluster, name))
        ]

    def check_write(self, process: str, cluster: str, request: Request) -> None:
        """Check that a Secret deleted by a process is an unused copy (I7)."""
        if request.verb != "delete" or request.kind.name != "Secret":
            return
        action = f"{process} deleted Secret {request.namespace}/{request.name} in {cluster}"
        if not self._is_copy(self._last_manifests[cluster, request.name]):
            self._violations.add("I7", f"{action}, which is not a copy")
        for pod in self._find_users(cluster, request.name):
            self._violations.add("I7", f"{action}, which {pod} uses")

    def _on_object_write(self, cluster: str, resource: str, manifest: Json) -> None:
        if resource == SECRETS.path():
            self._last_manifests[cluster, manifest["metadata"]["name"]] = manifest

    def _on_pod_change(self, change: WatchEventType, pod: TrackedPod, _before: Json | None) -> None:
        """Check that a new remote delegate has a correct copy of each Secret that it uses (I2)."""
        if change is not WatchEventType.ADDED or not pod.proxy_uid or pod.source == pod.cluster:
            return
        in_target, in_source = self._list_secrets(pod.cluster), self._list_secrets(pod.source)
        for name in _list_secret_names(pod):
            copy = in_target.get(name, {"metadata": {}})
            annotations = copy["metadata"].get("annotations") or {}
            original = in_source.get(annotations.get(self._keys.copy_of_annotation, ""))
            if original is None or copy["data"] != original["data"]:
                self._violations.add("I2", f"delegate {pod} was created without Secret {name}")

    def _list_secrets(self, cluster: str) -> dict[str, Json]:
        return {each["metadata"]["name"]: each for each in self._clusters[cluster].objects(SECRETS)}

    def _is_copy(self, secret: Json) -> bool:
        return self._keys.copy_of_annotation in (secret["metadata"].get("annotations") or {})

    def _find_users(self, cluster: str, name: str) -> Iterator[TrackedPod]:
        """Yield the delegates in a cluster that use the Secret `name` and could still run."""
        for delegates in self._history.delegates.values():
            for pod in delegates:
                if pod.cluster == cluster and pod.could_run and name in _list_secret_names(pod):
                    yield pod


def _list_secret_names(pod: TrackedPod) -> list[str]:
    """List the Secrets in a pod's `envFrom`, the only place where simulated pods use Secrets."""
    return [
        source["secretRef"]["name"]
        for container in pod.manifest["spec"]["containers"]
        for source in container.get("envFrom") or ()
    ]
