"""The kinds of Kubernetes objects that mcs uses, with the few fields that it reads.

Decoding into these structs takes microseconds; generated model classes take half a millisecond.
Fields that are only passed on stay ``msgspec.Raw``, all others are skipped. So these structs are
never written back: writes are manifests (plain dicts) or patches.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from copy import copy
from typing import Any, Final, Generic, TypeVar

import msgspec

Raw = msgspec.Raw
NOTHING: Final = Raw(b"null")
CA: Final = "ca.crt"  # in a Secret of type kubernetes.io/tls, or in a folder
CERTIFICATE: Final = "tls.crt"
KEY: Final = "tls.key"
LAST_APPLIED: Final = "kubectl.kubernetes.io/last-applied-configuration"


class Camel(msgspec.Struct, frozen=True, kw_only=True, rename="camel", omit_defaults=True):
    """A Kubernetes value: lowerCamelCase on the wire."""


class OwnerReference(Camel, frozen=True, kw_only=True):
    api_version: str = ""
    kind: str = ""
    name: str = ""
    uid: str = ""
    controller: bool | None = None


class Metadata(Camel, frozen=True, kw_only=True):
    """``metadata`` of any object."""

    name: str = ""
    namespace: str = ""
    uid: str = ""
    resource_version: str = ""
    creation_timestamp: str | None = None
    deletion_timestamp: str | None = None
    deletion_grace_period_seconds: int | None = None
    labels: dict[str, str] | None = None
    annotations: dict[str, str] | None = None
    finalizers: tuple[str, ...] | None = None
    owner_references: tuple[OwnerReference, ...] | None = None


class ManagedFields(Camel, frozen=True, kw_only=True):
    """The fields of an object that one client wrote."""

    manager: str = ""
    operation: str = ""
    fields: dict[str, Any] = msgspec.field(name="fieldsV1", default_factory=dict)


class ManagedMetadata(Metadata, frozen=True, kw_only=True):
    """``metadata`` with ``managedFields``, which is too large to decode for every kind."""

    managed_fields: tuple[ManagedFields, ...] | None = None


class Object(Camel, frozen=True, kw_only=True):
    """Any object, as far as its metadata."""

    metadata: Metadata = Metadata()


class ResourceRequirements(Camel, frozen=True, kw_only=True):
    requests: dict[str, str | int | float] | None = None
    limits: dict[str, str | int | float] | None = None


class Container(Camel, frozen=True, kw_only=True):
    name: str = ""
    image: str = ""
    restart_policy: str | None = None
    restart_policy_rules: Raw = NOTHING
    resources: ResourceRequirements | None = None


class TolerationSpec(Camel, frozen=True, kw_only=True):
    key: str | None = None
    operator: str | None = None
    value: str | None = None
    effect: str | None = None
    toleration_seconds: int | None = None


class RequirementSpec(Camel, frozen=True, kw_only=True):
    key: str = ""
    operator: str = ""
    values: tuple[str, ...] | None = None


class TermSpec(Camel, frozen=True, kw_only=True):
    match_expressions: tuple[RequirementSpec, ...] | None = None
    match_fields: tuple[RequirementSpec, ...] | None = None


class NodeSelectorSpec(Camel, frozen=True, kw_only=True):
    node_selector_terms: tuple[TermSpec, ...] | None = None


class PreferenceSpec(Camel, frozen=True, kw_only=True):
    weight: int = 0
    preference: TermSpec = TermSpec()


class NodeAffinitySpec(Camel, frozen=True, kw_only=True):
    required_during_scheduling_ignored_during_execution: NodeSelectorSpec | None = None
    preferred_during_scheduling_ignored_during_execution: tuple[PreferenceSpec, ...] | None = None


class AffinitySpec(Camel, frozen=True, kw_only=True):
    node_affinity: NodeAffinitySpec | None = None


class Gate(Camel, frozen=True, kw_only=True):
    name: str = ""


class ReadinessGate(Camel, frozen=True, kw_only=True):
    condition_type: str = ""


class SchedulingGroup(Camel, frozen=True, kw_only=True):
    """``spec.schedulingGroup`` (Kubernetes 1.36)."""

    pod_group_name: str | None = None


class WorkloadRef(Camel, frozen=True, kw_only=True):
    """``spec.workloadRef`` (Kubernetes 1.35)."""

    name: str = ""
    pod_group: str = ""
    pod_group_replica_key: str | None = None


class PodSpec(Camel, frozen=True, kw_only=True):
    node_name: str | None = None
    scheduler_name: str | None = None
    containers: tuple[Container, ...] = ()
    init_containers: tuple[Container, ...] | None = None
    ephemeral_containers: tuple[Container, ...] | None = None
    restart_policy: str | None = None
    overhead: dict[str, str | int | float] | None = None
    resources: ResourceRequirements | None = None
    node_selector: dict[str, str] | None = None
    affinity: AffinitySpec | None = None
    tolerations: tuple[TolerationSpec, ...] | None = None
    priority: int | None = None
    scheduling_gates: tuple[Gate, ...] | None = None
    readiness_gates: tuple[ReadinessGate, ...] | None = None
    active_deadline_seconds: int | None = None
    scheduling_group: SchedulingGroup | None = None
    workload_ref: WorkloadRef | None = None
    subdomain: str | None = None


class Condition(Camel, frozen=True, kw_only=True):
    type: str = ""
    status: str = ""
    reason: str | None = None
    message: str | None = None
    last_transition_time: str | None = None


class PodStatus(Camel, frozen=True, kw_only=True):
    phase: str | None = None
    reason: str | None = None
    message: str | None = None
    start_time: str | None = None
    nominated_node_name: str | None = None
    conditions: tuple[Condition, ...] | None = None
    container_statuses: Raw = NOTHING
    init_container_statuses: Raw = NOTHING
    ephemeral_container_statuses: Raw = NOTHING
    pod_ip: str | None = msgspec.field(name="podIP", default=None)
    pod_ips: Raw = msgspec.field(name="podIPs", default=NOTHING)


class Origin(msgspec.Struct, frozen=True, kw_only=True):
    """Parts of a proxy as JSON; see ``origin``."""

    spec: Raw = NOTHING
    managed_fields: Raw = NOTHING


class Pod(Object, frozen=True, kw_only=True):
    spec: PodSpec = PodSpec()
    status: PodStatus = PodStatus()
    origin: Origin | None = None  # of proxies only; no field of Kubernetes


class TaintSpec(Camel, frozen=True, kw_only=True):
    key: str = ""
    value: str | None = None
    effect: str = ""
    time_added: str | None = None


class NodeInfo(Camel, frozen=True, kw_only=True):
    kubelet_version: str = ""


class NodeSpec(Camel, frozen=True, kw_only=True):
    taints: tuple[TaintSpec, ...] | None = None
    unschedulable: bool | None = None
    provider_id: str | None = msgspec.field(name="providerID", default=None)


class UserInfo(Camel, frozen=True, kw_only=True):
    """A user in a review of the API server (``authentication.k8s.io/v1``)."""

    username: str = ""
    groups: tuple[str, ...] = ()


class NodeAddress(Camel, frozen=True, kw_only=True):
    type: str = ""
    address: str = ""


class KubeletEndpoint(msgspec.Struct, frozen=True, kw_only=True):
    port: int = msgspec.field(default=0, name="Port")


class DaemonEndpoints(Camel, frozen=True, kw_only=True):
    kubelet_endpoint: KubeletEndpoint = KubeletEndpoint()


class NodeStatus(Camel, frozen=True, kw_only=True):
    capacity: dict[str, str] | None = None
    allocatable: dict[str, str] | None = None
    conditions: tuple[Condition, ...] | None = None
    node_info: NodeInfo = NodeInfo()
    addresses: tuple[NodeAddress, ...] | None = None
    daemon_endpoints: DaemonEndpoints = DaemonEndpoints()
    declared_features: tuple[str, ...] | None = None


class Node(Object, frozen=True, kw_only=True):
    spec: NodeSpec = NodeSpec()
    status: NodeStatus = NodeStatus()


class Namespace(Object, frozen=True, kw_only=True):
    pass


class ServicePort(Camel, frozen=True, kw_only=True):
    name: str | None = None
    protocol: str | None = None
    app_protocol: str | None = None
    port: int = 0
    target_port: int | str | None = None


class ServiceSpec(Camel, frozen=True, kw_only=True):
    type: str | None = None
    selector: dict[str, str] | None = None
    publish_not_ready_addresses: bool | None = None
    cluster_ip: str | None = msgspec.field(name="clusterIP", default=None)
    ports: tuple[ServicePort, ...] | None = None


class Service(Object, frozen=True, kw_only=True):
    metadata: ManagedMetadata = ManagedMetadata()
    spec: ServiceSpec = ServiceSpec()


class LeaseSpec(Camel, frozen=True, kw_only=True):
    holder_identity: str | None = None
    lease_duration_seconds: int | None = None
    acquire_time: str | None = None
    renew_time: str | None = None
    lease_transitions: int | None = None


class Lease(Object, frozen=True, kw_only=True):
    spec: LeaseSpec = LeaseSpec()


class Secret(Object, frozen=True, kw_only=True):
    type: str | None = None
    data: dict[str, str] | None = None


class ObjectReference(Camel, frozen=True, kw_only=True):
    uid: str = ""


class EventSource(Camel, frozen=True, kw_only=True):
    component: str = ""


class EventSeries(Camel, frozen=True, kw_only=True):
    count: int = 0


class CoreEvent(Object, frozen=True, kw_only=True):
    """A Kubernetes Event (``v1``)."""

    involved_object: ObjectReference = ObjectReference()
    reason: str | None = None
    message: str | None = None
    type: str | None = None
    count: int | None = None
    series: EventSeries | None = None
    source: EventSource | None = None
    reporting_component: str | None = None


class Unread(Object, frozen=True, kw_only=True):
    """A kind of which only metadata is read: lists do not transfer the rest."""


class LimitsStatus(Camel, frozen=True, kw_only=True):
    used: dict[str, str] | None = None


class Limits(Object, frozen=True, kw_only=True):
    """A ResourceQuota, or a LimitRange, which has no status."""

    spec: Raw = NOTHING
    status: LimitsStatus = LimitsStatus()


class PriorityClass(Object, frozen=True, kw_only=True):
    value: int = 0
    global_default: bool = False
    preemption_policy: str | None = None


class NetworkPolicy(Object, frozen=True, kw_only=True):
    spec: dict[str, Any] = {}


T_co = TypeVar("T_co", bound=Object, covariant=True)


class Kind(Generic[T_co]):
    """One kind: its path on the API server, and the struct that it is decoded into.

    ``keep``: what lists hold of each object, if not the object itself (see ``keeping``); ``whole``:
    the same kind without that.
    """

    __slots__ = ("group", "keep", "name", "namespaced", "plural", "type", "version", "whole")

    def __init__(
        self, type: type[T_co], name: str, plural: str, *, api: str = "v1", namespaced: bool = True
    ) -> None:
        group, slash, version = api.rpartition("/")
        self.type = type
        self.name = name
        self.plural = plural
        self.namespaced = namespaced
        self.group = group if slash else ""
        self.version = version
        self.keep: Callable[[Any], Any] | None = None
        self.whole: Kind[T_co] = self

    def __repr__(self) -> str:
        return f"Kind({self.name})"

    @property
    def api(self) -> str:
        """``apiVersion``: ``v1`` or ``group/version``."""
        return f"{self.group}/{self.version}" if self.group else self.version

    def keeping(self, keep: Callable[[Any], Any]) -> Kind[T_co]:
        """The same kind, for lists that hold only what ``keep`` returns for each object.

        So a list of twenty thousand objects never holds more than one page of them whole. A watch
        still delivers whole objects.
        """
        kind = copy(self)
        kind.keep = keep
        kind.whole = self
        return kind

    def kept(self, items: Iterable[Any]) -> list[Any]:
        """What a list holds of these objects."""
        return list(items) if self.keep is None else [self.keep(item) for item in items]

    def path(self, namespace: str = "", name: str = "", subresource: str = "") -> str:
        """Path on an API server; without a namespace, the collection over all of them."""
        parts = ["/apis", self.group, self.version] if self.group else ["/api", self.version]
        if self.namespaced and namespace:
            parts += ["namespaces", namespace]
        parts.append(self.plural)
        parts += [part for part in (name, subresource) if part]
        return "/".join(parts)


PODS: Final = Kind(Pod, "Pod", "pods")
NODES: Final = Kind(Node, "Node", "nodes", namespaced=False)
NAMESPACES: Final = Kind(Namespace, "Namespace", "namespaces", namespaced=False)
EVENTS: Final = Kind(CoreEvent, "Event", "events")
SERVICES: Final = Kind(Service, "Service", "services")
SECRETS: Final = Kind(Secret, "Secret", "secrets")
CONFIG_MAPS: Final = Kind(Unread, "ConfigMap", "configmaps")
CLAIMS: Final = Kind(Unread, "PersistentVolumeClaim", "persistentvolumeclaims")
SERVICE_ACCOUNTS: Final = Kind(Unread, "ServiceAccount", "serviceaccounts")
QUOTAS: Final = Kind(Limits, "ResourceQuota", "resourcequotas")
LIMIT_RANGES: Final = Kind(Limits, "LimitRange", "limitranges")
PRIORITY_CLASSES: Final = Kind(
    PriorityClass, "PriorityClass", "priorityclasses", api="scheduling.k8s.io/v1", namespaced=False
)
RUNTIME_CLASSES: Final = Kind(
    Unread, "RuntimeClass", "runtimeclasses", api="node.k8s.io/v1", namespaced=False
)
STORAGE_CLASSES: Final = Kind(
    Unread, "StorageClass", "storageclasses", api="storage.k8s.io/v1", namespaced=False
)
CSI_DRIVERS: Final = Kind(
    Unread, "CSIDriver", "csidrivers", api="storage.k8s.io/v1", namespaced=False
)
NETWORK_POLICIES: Final = Kind(
    NetworkPolicy, "NetworkPolicy", "networkpolicies", api="networking.k8s.io/v1"
)
ROLES: Final = Kind(Unread, "Role", "roles", api="rbac.authorization.k8s.io/v1")
LEASES: Final = Kind(Lease, "Lease", "leases", api="coordination.k8s.io/v1")
WEBHOOKS: Final = Kind(
    Unread,
    "MutatingWebhookConfiguration",
    "mutatingwebhookconfigurations",
    api="admissionregistration.k8s.io/v1",
    namespaced=False,
)
