"""The kinds that are known to create no pods."""

from __future__ import annotations

from typing import Final

from mcs.planning.workloads.manifest_objects import GroupKind

# The kinds are listed one by one, so that a misspelled workload is not taken for one of them.
_KINDS_BY_GROUP: Final = {
    "": """Binding ComponentStatus ConfigMap Endpoints Event LimitRange Namespace Node
        PersistentVolume PersistentVolumeClaim ResourceQuota Secret Service ServiceAccount""",
    "admissionregistration.k8s.io": """MutatingAdmissionPolicy MutatingAdmissionPolicyBinding
        MutatingWebhookConfiguration ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding
        ValidatingWebhookConfiguration""",
    "apiextensions.k8s.io": "CustomResourceDefinition",
    "apiregistration.k8s.io": "APIService",
    "apps": "ControllerRevision",
    "certificates.k8s.io": "CertificateSigningRequest ClusterTrustBundle PodCertificateRequest",
    "coordination.k8s.io": "Lease LeaseCandidate",
    "discovery.k8s.io": "EndpointSlice",
    "events.k8s.io": "Event",
    "flowcontrol.apiserver.k8s.io": "FlowSchema PriorityLevelConfiguration",
    "networking.k8s.io": "IPAddress Ingress IngressClass NetworkPolicy ServiceCIDR",
    "node.k8s.io": "RuntimeClass",
    "policy": "PodDisruptionBudget PodSecurityPolicy",
    "rbac.authorization.k8s.io": "ClusterRole ClusterRoleBinding Role RoleBinding",
    "resource.k8s.io": """DeviceClass DeviceTaintRule ResourceClaim ResourceClaimTemplate
        ResourceSlice""",
    "scheduling.k8s.io": "PodGroup PriorityClass Workload",
    "storage.k8s.io": """CSIDriver CSINode CSIStorageCapacity StorageClass VolumeAttachment
        VolumeAttributesClass""",
    "argoproj.io": "AppProject",
    "bitnami.com": "SealedSecret",
    "cilium.io": "CiliumClusterwideNetworkPolicy CiliumNetworkPolicy",
    "cloud.google.com": "BackendConfig",
    "elbv2.k8s.aws": "IngressClassParams TargetGroupBinding",
    "grafana.integreatly.org": "GrafanaDashboard GrafanaDatasource GrafanaFolder",
    "keda.sh": "ClusterTriggerAuthentication TriggerAuthentication",
    "monitoring.googleapis.com": "ClusterPodMonitoring PodMonitoring",
    "networking.gke.io": "FrontendConfig GCPBackendPolicy HealthCheckPolicy ManagedCertificate",
    "secrets-store.csi.x-k8s.io": "SecretProviderClass",
    "security.istio.io": "AuthorizationPolicy PeerAuthentication RequestAuthentication",
    "traefik.io": "IngressRoute IngressRouteTCP IngressRouteUDP Middleware TLSOption",
    "cert-manager.io": "Certificate CertificateRequest ClusterIssuer Issuer",
    "external-secrets.io": """ClusterExternalSecret ClusterSecretStore ExternalSecret PushSecret
        SecretStore""",
    "gateway.networking.k8s.io": """BackendTLSPolicy GRPCRoute GatewayClass HTTPRoute
        ReferenceGrant TCPRoute TLSRoute UDPRoute""",
    "kueue.x-k8s.io": """AdmissionCheck ClusterQueue Cohort LocalQueue MultiKueueCluster
        MultiKueueConfig ProvisioningRequestConfig ResourceFlavor Topology Workload
        WorkloadPriorityClass""",
    "monitoring.coreos.com": """AlertmanagerConfig PodMonitor Probe PrometheusRule ScrapeConfig
        ServiceMonitor""",
    "networking.istio.io": "DestinationRule Gateway ServiceEntry Sidecar VirtualService",
    "route.openshift.io": "Route",
    "scheduling.volcano.sh": "PodGroup Queue",
    "scheduling.x-k8s.io": "ElasticQuota PodGroup",
    "snapshot.storage.k8s.io": "VolumeSnapshot VolumeSnapshotClass VolumeSnapshotContent",
}
_KINDS: Final = frozenset(
    (group, kind) for group, kinds in _KINDS_BY_GROUP.items() for kind in kinds.split()
)


def is_known_without_pods(kind: GroupKind) -> bool:
    """Return whether mcs knows that the objects of a kind create no pods."""
    return kind in _KINDS
