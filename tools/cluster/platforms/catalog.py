"""The platforms that a test cluster can imitate, by their name in `Options.platform`."""

from tools.cluster.platforms import (
    aks,
    k3s,
    network_plugins,
    openshift,
    security_constraints,
    signing_requests,
)
from tools.cluster.platforms.rules import Imitation

# GKE admits a pod with a critical PriorityClass only if a ResourceQuota covers that class.
# Source: https://github.com/admiraltyio/admiralty/issues/124
_GKE_ADMISSION = """
apiVersion: apiserver.config.k8s.io/v1
kind: AdmissionConfiguration
plugins:
- name: ResourceQuota
  configuration:
    apiVersion: apiserver.config.k8s.io/v1
    kind: ResourceQuotaConfiguration
    limitedResources:
    - resource: pods
      matchScopes:
      - scopeName: PriorityClass
        operator: In
        values: [system-node-critical, system-cluster-critical]
"""

PLATFORMS = {
    # Upstream Kubernetes, for benchmarks and for earlier releases of mcs.
    "bare": Imitation(verifies_kubelets=False),
    # The default has the rules of all platforms that accept every ordinary pod.
    "mixed": Imitation(
        admission=network_plugins.OVN,
        controllers=(*aks.ADMISSIONS_ENFORCER, signing_requests.ADMINISTRATOR),
    ),
    "AKS": Imitation(
        # https://github.com/MicrosoftDocs/azure-aks-docs (articles/aks/cis-kubernetes.md)
        verifies_kubelets=False,
        objects=(aks.SYSTEM_NAMESPACE,),
        controllers=(*aks.ADMISSIONS_ENFORCER, network_plugins.CALICO),
    ),
    "EKS": Imitation(
        version_suffix="-eks-113cf36",
        flags={"controller-manager": {"controllers": "*,-csrsigning"}},
        controllers=(signing_requests.EKS_SIGNER,),
    ),
    "GKE": Imitation(
        version_suffix="-gke.1000",
        # https://github.com/kubernetes/kubernetes (cluster/gce/gci/configure-helper.sh)
        flags={"kube-proxy": {"iptables-min-sync-period": "10s", "iptables-sync-period": "1m"}},
        configurations={"admission-control-config-file": _GKE_ADMISSION},
        controllers=(network_plugins.CALICO,),
    ),
    "k3s": Imitation(
        version_suffix="+k3s1",
        address_types="InternalIP,ExternalIP,Hostname",
        configurations={"egress-selector-config-file": k3s.EGRESS_CONFIGURATION},
        servers=(k3s.start_egress_proxy,),
    ),
    "OpenShift": Imitation(
        flags={
            "apiserver": {"enable-admission-plugins": "OwnerReferencesPermissionEnforcement"},
            # As administrators, the controllers could create pods with any security context.
            "controller-manager": {"use-service-account-credentials": "true"},
        },
        admission=(
            security_constraints.ADMISSION,
            openshift.RESTRICTED_ENDPOINTS,
            openshift.ETCD_OPERATOR,
            *network_plugins.OVN,
        ),
        controllers=(security_constraints.ID_ALLOCATION, openshift.PULL_SECRETS),
    ),
}
