"""The pods of the relay's own Deployment."""

from __future__ import annotations

from mcs.deployment.workloads import build_app_labels
from mcs.names import RELAY_APP
from mcs.relay.pods import PodDirectory, PodIdentity


class ReplicaPods:
    """An index of the relay's pods in `namespace` that have an IP address."""

    def __init__(self, pods: PodDirectory, namespace: str) -> None:
        self._namespace = namespace
        self._labels = build_app_labels(RELAY_APP).items()
        self._ips_by_uid: dict[str, tuple[str, ...]] = {}
        pods.subscribe(self._on_pod)

    def list_primary_ips(self) -> list[str]:
        """Return one IP address of each replica."""
        return [ips[0] for ips in self._ips_by_uid.values()]

    def has_ip(self, ip: str) -> bool:
        """Return whether a replica has this IP address."""
        return any(ip in ips for ips in self._ips_by_uid.values())

    def _on_pod(self, before: PodIdentity | None, after: PodIdentity | None) -> None:
        if before is not None:
            self._ips_by_uid.pop(before.uid, None)
        if after is None or after.namespace != self._namespace:
            return
        if after.addresses and self._labels <= after.labels.items():
            self._ips_by_uid[after.uid] = after.addresses
