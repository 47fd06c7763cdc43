"""The webhook that warns when a Service selects the pods of an elected workload."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

import msgspec

from mcs.admission.review_response import decode_review_request, encode_review_response
from mcs.kubernetes.kinds import CamelCaseStruct, Metadata, Object, Service
from mcs.kubernetes.status.reachability import is_target_network_joined, routes_traffic_by_readiness
from mcs.names import Keys
from mcs.networking.gateway_slices import list_forwardable_ports

_NO_TRAFFIC: Final = "no traffic from this cluster and are not ready"
_SLOW_TRAFFIC: Final = "traffic through the agent, at a few MiB/s and only if the target allows it"


class _Spec(CamelCaseStruct, frozen=True, kw_only=True):
    template: Object = Object()
    # The Service that gives the pods of a StatefulSet their DNS names.
    service_name: str = ""


class _Workload(CamelCaseStruct, frozen=True, kw_only=True):
    spec: _Spec = _Spec()


class WorkloadReview(msgspec.Struct, frozen=True, kw_only=True):
    """An admission request for a Deployment, ReplicaSet or StatefulSet with elected pods.

    Attributes:
        uid: The UID of the request, which the response must repeat.
        namespace: The namespace of the workload.
        pods: The metadata in the pod template.
        subdomain: The Service that gives the pods their DNS names, if any.
    """

    uid: str
    namespace: str
    pods: Metadata
    subdomain: str = ""

    def encode_response(self, warnings: Sequence[str]) -> bytes:
        """Encode the response, which always allows the workload."""
        return encode_review_response(self.uid, warnings=warnings)


def decode_workload_review(body: bytes) -> WorkloadReview:
    """Decode the AdmissionReview (v1) of a workload.

    Raises:
        msgspec.DecodeError: The body is not a valid AdmissionReview of a workload.
    """
    request = decode_review_request(body)
    workload = msgspec.convert(request.object or {}, _Workload)
    return WorkloadReview(
        uid=request.uid,
        namespace=request.namespace,
        pods=workload.spec.template.metadata,
        subdomain=workload.spec.service_name,
    )


def list_service_warnings(
    review: WorkloadReview,
    services: Iterable[Service],
    local_cluster: str,
    joined_networks: Sequence[str],
    keys: Keys,
) -> list[str]:
    """Return a warning for each Service that cannot fully reach the workload's remote pods.

    Args:
        review: The request for the workload.
        services: The Services in the workload's namespace.
        local_cluster: The name of this cluster.
        joined_networks: Name patterns for the targets whose pod networks are joined with this
            cluster's.
        keys: The annotation and label keys of mcs.
    """
    pods = review.pods
    target = (pods.annotations or {}).get(keys.clustername_annotation, "").strip()
    if (
        is_target_network_joined(target, (local_cluster, *joined_networks))
        if target
        else "*" in joined_networks
    ):
        return []
    location = f"in cluster {target}" if target else "in other clusters"
    labels = pods.labels or {}
    return [
        f"Service {service.metadata.name} selects these pods. Pods that run {location} get "
        + (_SLOW_TRAFFIC if list_forwardable_ports(service.spec) else _NO_TRAFFIC)
        + ", unless the pod networks are joined (mcs agent --joined-network)"
        for service in services
        if routes_traffic_by_readiness(
            service.spec, labels, peers=service.metadata.name == review.subdomain
        )
    ]
