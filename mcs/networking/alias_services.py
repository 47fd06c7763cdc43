"""The objects in a target that lead to the Services of a source.

An *alias Service* is a Service in the namespace of mcs that selects the relay. Each of its ports
has a relay port of its own, from which the relay learns which Service a client wants to reach.

One alias Service of each source leads to the relay's DNS server instead, which resolves the names
of the source's Services to their aliases.

A *name Service* has the namespace and the name of the source's Service. It makes the target's own
DNS server resolve that name, and exists only for the pods that do not use the relay's DNS server.
"""

from __future__ import annotations

import functools
import hashlib
import ipaddress
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

import msgspec

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Service
from mcs.kubernetes.objects.shared_services import find_source_of_service_copy
from mcs.kubernetes.objects.takeover import find_other_field_managers, is_adopted_by_other_owner
from mcs.names import ALIAS_PORTS, EXCLUDE_FROM_BACKUP, Keys
from mcs.networking.gateway_slices import MANAGED_BY_LABEL, SERVICE_NAME_LABEL
from mcs.networking.open_services import (
    BackendEndpoint,
    ServiceName,
)

ALIAS_PREFIX: Final = "alias-"
NAME_SLICE_MANAGER: Final = "mcs-names"
"""The value of the `managed-by` label on the EndpointSlices of name Services."""
RELAY_SELECTOR_LABELS: Final = {
    f"mcs/alias-{bit}": "true" for bit in range(len(ALIAS_PORTS).bit_length())
}
"""Labels of every relay pod. Each subset of them gives an alias Service a distinct selector."""
DNS_SERVER: Final = ServiceName("_mcs", "dns")
"""The original of the alias for the DNS server. No Service can have this namespace."""
DNS_PORT: Final = 53
DNS_PORT_RANGE: Final = range(DNS_PORT, DNS_PORT + 1)
DNS_SERVER_LABELS: Final = {"mcs/dns": "true"}
"""The label of the relay pods that run a DNS server, which the pods of earlier versions lack."""

# Kubernetes keeps up to 256 addresses at the start of the Service range for static assignment
# (KEP-3070). The Service `kubernetes` has the first address of the range.
_STATIC_BAND_SIZE: Final = 256
_MAX_READABLE_LENGTH: Final = 30


class AliasService(NamedTuple):
    """An alias Service as it exists in a target.

    Attributes:
        source: The cluster that has the original Service.
        original: The name that the alias stands for.
        address: The cluster IP of the alias.
        relay_ports: The relay's port for each port of the original.
        has_distinct_selector: Whether the alias has a unique selector (`choose_selector_labels`).
        is_terminating: Whether the alias is deleted, and only a finalizer keeps it.
    """

    name: str
    uid: str
    resource_version: str
    source: str
    original: ServiceName
    address: str
    relay_ports: Mapping[int, int]
    has_distinct_selector: bool = False
    is_terminating: bool = False


@functools.lru_cache(maxsize=16_384)
def make_alias_name(source: str, original: ServiceName) -> str:
    """Return the name of the alias Service for a source's Service."""
    digest = hashlib.blake2b("/".join((source, *original)).encode(), digest_size=8).hexdigest()
    return f"{ALIAS_PREFIX}{original.name[:_MAX_READABLE_LENGTH]}-{digest}"


def build_alias_manifest(
    source: str,
    original: ServiceName,
    relay_ports: Mapping[int, int],
    selector: Mapping[str, str],
    keys: Keys,
) -> Json:
    """Build the manifest of an alias Service. `selector` must select the pods of the relay."""
    return {
        "metadata": {
            "name": make_alias_name(source, original),
            "labels": {keys.source_label: source, **EXCLUDE_FROM_BACKUP},
            "annotations": {keys.copy_of_annotation: str(original)},
        },
        "spec": {"selector": dict(selector), "ports": build_alias_ports(original, relay_ports)},
    }


def choose_selector_labels(relay_ports: Mapping[int, int]) -> dict[str, str]:
    """Return the labels that make the selector of an alias Service unique.

    Some admission policies refuse Services with identical selectors. Every relay pod has all of the
    labels `mcs/alias-0`, `mcs/alias-1` and so on, so any subset selects the same pods. The subset
    is derived from the alias's lowest relay port, which no other alias uses.
    """
    number = min(relay_ports.values()) - ALIAS_PORTS.start + 1
    return dict(
        label for bit, label in enumerate(RELAY_SELECTOR_LABELS.items()) if number >> bit & 1
    )


def build_alias_ports(original: ServiceName, relay_ports: Mapping[int, int]) -> list[Json]:
    """Build the `spec.ports` of an alias Service."""
    return [
        {"name": f"{each.lower()}-{port}", "protocol": each, "port": port, "targetPort": relay_port}
        for port, relay_port in sorted(relay_ports.items())
        for each in (("TCP", "UDP") if original == DNS_SERVER else ("TCP",))
    ]


def parse_alias_service(service: Service, namespace: str, keys: Keys) -> AliasService | None:
    """Return a Service as an alias, or None if it is not one. `namespace` is that of mcs."""
    metadata = service.metadata
    source = (metadata.labels or {}).get(keys.source_label, "")
    labels = (metadata.annotations or {}).get(keys.copy_of_annotation, "").split(".")
    if metadata.namespace != namespace or len(labels) not in (2, 3):
        return None
    original = ServiceName(*reversed(labels))
    if metadata.name != make_alias_name(source, original):
        return None
    relay_ports = {
        port.port: port.target_port
        for port in service.spec.ports or ()
        if isinstance(port.target_port, int) and port.target_port in ALIAS_PORTS
    }
    return AliasService(
        name=metadata.name,
        uid=metadata.uid,
        resource_version=metadata.resource_version,
        source=source,
        original=original,
        address=service.spec.cluster_ip or "",
        relay_ports=relay_ports,
        has_distinct_selector=any(
            key in RELAY_SELECTOR_LABELS for key in service.spec.selector or ()
        ),
        is_terminating=metadata.deletion_timestamp is not None,
    )


def may_reuse_cluster_ip(original: str, api_server: str) -> bool:
    """Return whether an alias Service may request the cluster IP of its original.

    A source must not take an address that the target has set aside, for example for its DNS server.

    Args:
        original: The cluster IP in the source.
        api_server: The cluster IP of the target's Service `kubernetes`.
    """
    try:
        wanted, first = ipaddress.ip_address(original), ipaddress.ip_address(api_server)
    except ValueError:
        return False
    return wanted.version == first.version and int(wanted) - int(first) > _STATIC_BAND_SIZE


def find_source_of_name_service(service: Service, keys: Keys) -> str:
    """Return the source for which mcs maintains a name Service, or "" for any other Service.

    Like a copy, a name Service belongs to its own cluster once another client has taken it over.
    """
    metadata = service.metadata
    is_managed = (
        (metadata.annotations or {}).get(keys.copy_of_annotation) == metadata.name
        and not service.spec.selector
        and not is_adopted_by_other_owner(metadata)
        and not find_other_field_managers(metadata)
    )
    return (metadata.labels or {}).get(keys.source_label, "") if is_managed else ""


def represents_source(service: Service, source: str, keys: Keys) -> bool:
    """Return whether a Service in a target is a copy or a name Service for this source."""
    return source in (
        find_source_of_service_copy(service, keys),
        find_source_of_name_service(service, keys),
    )


def make_name_slice_name(service: str) -> str:
    """Return the name of the EndpointSlice of a headless name Service."""
    return f"{service}-{NAME_SLICE_MANAGER}"


def build_name_slice_manifest(
    service: str, uid: str, source: str, endpoints: Iterable[BackendEndpoint], keys: Keys
) -> Json:
    """Build the EndpointSlice from which the DNS server resolves a headless name Service.

    Args:
        service: The name of the name Service.
        uid: The uid of the name Service, which owns the slice.
        source: The cluster that has the original Service.
        endpoints: The cluster IPs of the alias Services, with the host names that they stand for.
        keys: The annotation and label keys of mcs.
    """
    endpoints = list(endpoints)
    is_ipv6 = any(":" in endpoint.addresses[0] for endpoint in endpoints)
    return {
        "metadata": {
            "name": make_name_slice_name(service),
            "labels": {
                MANAGED_BY_LABEL: NAME_SLICE_MANAGER,
                SERVICE_NAME_LABEL: service,
                keys.source_label: source,
                **EXCLUDE_FROM_BACKUP,
            },
            "ownerReferences": [
                {"apiVersion": "v1", "kind": "Service", "name": service, "uid": uid}
            ],
        },
        "addressType": "IPv6" if is_ipv6 else "IPv4",
        "endpoints": msgspec.json.decode(msgspec.json.encode(endpoints)),
    }
