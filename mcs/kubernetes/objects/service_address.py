"""The address at which clients outside a cluster can reach a Service."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, NamedTuple, cast

from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import Node
from mcs.kubernetes.ownership import is_virtual_node

_ADDRESS_TYPES: Final = ("ExternalIP", "InternalIP")
"""The usable types of node addresses, in order of preference."""


class ServiceAddress(NamedTuple):
    """The host name or IP address, and the port, at which a Service is reachable."""

    host: str
    port: int


def find_load_balancer_address(service: Json) -> ServiceAddress | None:
    """Return the address of a Service's load balancer, or None if it has none yet."""
    for ingress in get_list(get_dict(get_dict(service, "status"), "loadBalancer"), "ingress"):
        return ServiceAddress(
            str(ingress.get("ip") or ingress["hostname"]), _get_first_port(service, "port")
        )
    return None


def is_load_balancer_provisioning(service: Json) -> bool:
    """Return whether a controller is creating a load balancer for a Service.

    Cloud providers first add a finalizer, so that they can delete the load balancer later. Without
    such a controller, the Service stays pending forever.
    """
    return bool(get_dict(service, "metadata").get("finalizers"))


def find_node_port_address(
    service: Json, nodes: Iterable[Node], current: str = ""
) -> ServiceAddress | None:
    """Return the address of a Service's node port on a real node, or None if there is none.

    The `current` host is kept as long as a node still has that address.
    """
    # A node of a dual-stack cluster opens the port only in the IP families of the Service.
    families = cast(list[str], get_dict(service, "spec").get("ipFamilies", ["IPv4", "IPv6"]))
    candidates = [
        (
            address.address != current,
            _ADDRESS_TYPES.index(address.type),
            node.metadata.name,
            address,
        )
        for node in nodes
        if not is_virtual_node(node)
        for address in node.status.addresses or ()
        if address.type in _ADDRESS_TYPES
        if ("IPv6" if ":" in address.address else "IPv4") in families
    ]
    port = _get_first_port(service, "nodePort")
    if not candidates or not port:
        return None
    return ServiceAddress(min(candidates, key=lambda candidate: candidate[:3])[3].address, port)


def _get_first_port(service: Json, field: str) -> int:
    return cast(int, get_list(get_dict(service, "spec"), "ports")[0].get(field, 0))
