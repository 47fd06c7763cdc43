"""The fields of a pod that decide which connections it may open and accept."""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.kubernetes.kinds import CamelCaseStruct, Condition, Kind, Object


class _NamedPort(CamelCaseStruct, frozen=True, kw_only=True):
    name: str = ""
    container_port: int = 0


class _PortOwner(CamelCaseStruct, frozen=True, kw_only=True):
    ports: tuple[_NamedPort, ...] | None = None


class _NetworkSpec(CamelCaseStruct, frozen=True, kw_only=True):
    node_name: str = ""
    host_network: bool = False
    hostname: str = ""
    subdomain: str = ""
    service_account_name: str = "default"
    containers: tuple[_PortOwner, ...] = ()
    init_containers: tuple[_PortOwner, ...] | None = None


class _PodAddress(CamelCaseStruct, frozen=True, kw_only=True):
    ip: str = ""


class _NetworkStatus(CamelCaseStruct, frozen=True, kw_only=True):
    phase: str = ""
    conditions: tuple[Condition, ...] | None = None
    pod_ip: str | None = msgspec.field(name="podIP", default=None)
    pod_ips: tuple[_PodAddress, ...] | None = msgspec.field(name="podIPs", default=None)


class NetworkPod(Object, frozen=True, kw_only=True):
    """A pod with its names, addresses, readiness, named ports and ServiceAccount."""

    spec: _NetworkSpec = _NetworkSpec()
    status: _NetworkStatus = _NetworkStatus()

    def get_ready_condition(self) -> Condition:
        """Return the pod's `Ready` condition, or an empty condition if the pod has none."""
        conditions = self.status.conditions or ()
        return next((each for each in conditions if each.type == "Ready"), Condition())

    def get_named_ports(self) -> dict[str, int]:
        """Return the number of each named container port."""
        containers = (*(self.spec.init_containers or ()), *self.spec.containers)
        ports = (port for container in containers for port in container.ports or ())
        return {port.name: port.container_port for port in ports if port.name}


NETWORK_PODS: Final = Kind(NetworkPod, "Pod", "pods")
