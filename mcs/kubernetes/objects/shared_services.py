"""Copies of a source's Services in the targets that run the pods that they select.

With a copy, the delegates in a target find each other by the Service's name, as they would in the
source. For example, workers find their head, and the members of a Job or StatefulSet find each
other. A copy therefore has the same name as its original. It selects only the delegates of its
source, because other sources may run the same workload.

The owner of the target may need that name later. A copy therefore has its own manifest in kubectl's
last-applied annotation. `kubectl apply` then replaces the selector, ports, label and annotations of
the copy instead of merging them with the owner's.
"""

from __future__ import annotations

import re
from typing import Final

import msgspec

from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import LAST_APPLIED, Service, ServiceSpec
from mcs.kubernetes.objects.takeover import find_other_field_managers, is_adopted_by_other_owner
from mcs.names import EXCLUDE_FROM_BACKUP, Keys

HEADLESS: Final = "None"
"""The value of `spec.clusterIP` for a headless Service."""

# A Service with one of these names could redirect pods that connect to the API server. The kubelet
# derives environment variables from Service names, so a Service named "kubernetes-service" would
# set KUBERNETES_SERVICE_PORT. A Service named "default" with a pod whose host name is "kubernetes"
# would take over the DNS name "kubernetes.default".
_RESERVED_NAME: Final = re.compile(
    r"default|kubernetes(-service(-port(-.+)?)?|-port-\d+-(tcp|udp|sctp))?"
)


def is_reserved_service_name(name: str) -> bool:
    """Return whether a Service with this name could redirect clients of the API server."""
    return _RESERVED_NAME.fullmatch(name) is not None


def make_portable_service_spec(spec: ServiceSpec) -> ServiceSpec | None:
    """Return the fields of a Service spec that are copied, or None if it selects no pods."""
    if spec.type == "ExternalName" or not spec.selector:
        return None
    return ServiceSpec(
        selector=spec.selector,
        ports=spec.ports,
        cluster_ip=HEADLESS if spec.cluster_ip == HEADLESS else None,
        publish_not_ready_addresses=spec.publish_not_ready_addresses or None,
    )


def restrict_selector_to_source(spec: ServiceSpec, source: str, keys: Keys) -> ServiceSpec:
    """Return the Service spec with a selector that matches only the delegates of one source."""
    return msgspec.structs.replace(
        spec, selector={**(spec.selector or {}), keys.source_label: source}
    )


def build_service_copy(name: str, spec: ServiceSpec, source: str, keys: Keys) -> Json:
    """Build the manifest for the copy of a Service.

    `spec` is the result of `restrict_selector_to_source`.
    """
    annotations = {keys.copy_of_annotation: name}
    metadata = {
        "name": name,
        "labels": {keys.source_label: source, **EXCLUDE_FROM_BACKUP},
        "annotations": annotations,
    }
    manifest: Json = {"metadata": metadata, "spec": msgspec.to_builtins(spec)}
    applied = {"apiVersion": "v1", "kind": "Service", **manifest}
    annotations[LAST_APPLIED] = msgspec.json.encode(applied, order="sorted").decode()
    return manifest


def build_service_copy_patch(
    manifest: Json, existing: ServiceSpec, *, uid: str, resource_version: str
) -> Json:
    """Return a merge patch that makes a copied Service in a target equal to `manifest`.

    The patch fails with a conflict if the copy has changed since `resource_version`.
    """
    spec = get_dict(manifest, "spec")
    absent = {"publishNotReadyAddresses": None, "ports": None}
    selector = {**dict.fromkeys(existing.selector or {}), **get_dict(spec, "selector")}
    return {
        "metadata": {
            **get_dict(manifest, "metadata"),
            "uid": uid,
            "resourceVersion": resource_version,
        },
        "spec": {**absent, **spec, "selector": selector},
    }


def find_source_of_service_copy(service: Service, keys: Keys) -> str:
    """Return the cluster from which mcs copied a Service, or "" if mcs does not own the Service.

    A copy belongs to its own cluster once another client has changed its spec, applied a manifest
    over it or adopted it. Added labels and annotations and changes of the status do not count.
    """
    metadata = service.metadata
    source = (metadata.labels or {}).get(keys.source_label, "")
    annotations = metadata.annotations or {}
    is_copy = (
        annotations.get(keys.copy_of_annotation) == metadata.name
        and (service.spec.selector or {}).get(keys.source_label) == source
        and not is_adopted_by_other_owner(metadata)
        and not find_other_field_managers(metadata)
        # Accept a Service without the last-applied annotation, because earlier versions of mcs did
        # not set that annotation on their copies.
        and (
            LAST_APPLIED not in annotations or _is_intact(service, annotations[LAST_APPLIED], keys)
        )
    )
    return source if is_copy else ""


def _is_intact(service: Service, last_applied: str, keys: Keys) -> bool:
    """Return whether mcs wrote the `last_applied` manifest and the Service still has its fields.

    `managedFields` does not record which client removed a field.
    """
    try:
        written = msgspec.json.decode(last_applied, type=Service)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return False
    before, now = written.spec, service.spec
    return (
        # Both mcs and kubectl write the last-applied annotation. kubectl includes the namespace in
        # it, and mcs never does.
        not written.metadata.namespace
        and keys.copy_of_annotation in (written.metadata.annotations or {})
        and (before.selector or {}).items() <= (now.selector or {}).items()
        and {port.port for port in before.ports or ()} <= {port.port for port in now.ports or ()}
        and bool(before.publish_not_ready_addresses) <= bool(now.publish_not_ready_addresses)
    )
