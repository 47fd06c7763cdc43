"""The rules of OpenShift other than its security context constraints and its network plugin."""

import ipaddress

from tools.cluster.api import Object
from tools.cluster.platforms.rules import AdmissionRule, ControllerRule, ImitatedCluster, Refusal

MASTER_LABEL = "node-role.kubernetes.io/master"


async def _restrict_endpoints(cluster: ImitatedCluster, request: Object) -> None:
    """Require a special permission for endpoints in the IP ranges of pods and Services.

    Source:
        https://github.com/openshift/kubernetes/blob/2f8186061/openshift-kube-apiserver/admission/network/restrictedendpoints/endpoint_admission.go
    """
    new, old = request["object"], request["oldObject"] or {}
    if all(new.get(key) == old.get(key) for key in ("subsets", "endpoints", "ports")):
        return
    networks = [ipaddress.ip_network(cidr) for cidr in cluster.cidrs]
    restricted = [
        address
        for address in _list_addresses(new)
        if any(ipaddress.ip_address(address) in network for network in networks)
    ]
    if restricted and not await cluster.is_allowed(
        request["userInfo"],
        verb="create",
        namespace=request["namespace"],
        subresource="restricted",
        **request["resource"],
    ):
        raise Refusal(f"the endpoint address {restricted[0]} is restricted")


def _list_addresses(item: Object) -> list[str]:
    if item.get("addressType") in {"IPv4", "IPv6"}:
        return [address for each in item["endpoints"] or () for address in each["addresses"]]
    return [
        each["ip"]
        for subset in item.get("subsets", ())
        for each in (*subset.get("addresses", ()), *subset.get("notReadyAddresses", ()))
    ]


async def _refuse_master_label(_cluster: ImitatedCluster, _request: Object) -> None:
    """Refuse a node that the etcd operator would select, so that the test fails.

    OpenShift itself accepts such a node, and restarts etcd with new certificates.

    Source:
        https://github.com/openshift/cluster-etcd-operator/blob/b4786ae33/pkg/operator/starter.go
    """
    raise Refusal(f"a node with the label {MASTER_LABEL} would restart etcd")


async def _add_pull_secret(cluster: ImitatedCluster, account: Object) -> None:
    """Give a ServiceAccount a pull secret for the cluster's own registry.

    Source:
        https://github.com/openshift/openshift-controller-manager/blob/117e684f7/pkg/internalregistry/controllers/service_account_controller.go
    """
    metadata, references = account["metadata"], account.get("imagePullSecrets", [])
    name = f"{metadata['name']}-dockercfg-{metadata['uid'][:5]}"
    # The ServiceAccounts of the controller manager have no pods, and would only slow the startup.
    if {"name": name} in references or metadata["namespace"] == "kube-system":
        return
    owner = {key: account[key] for key in ("apiVersion", "kind")}
    owner |= {key: metadata[key] for key in ("name", "uid")}
    secret = {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": {"name": name, "namespace": metadata["namespace"], "ownerReferences": [owner]},
        "type": "kubernetes.io/dockercfg",
        "stringData": {".dockercfg": "{}"},
    }
    await cluster.api.apply(secret)
    path = f"/api/v1/namespaces/{metadata['namespace']}/serviceaccounts/{metadata['name']}"
    await cluster.api.merge(path, {"imagePullSecrets": [*references, {"name": name}]})


RESTRICTED_ENDPOINTS = AdmissionRule(
    admit=_restrict_endpoints,
    resources=("endpoints", "endpointslices"),
    # The endpoint controllers of Kubernetes have the permission.
    condition="!request.userInfo.username.startsWith('system:serviceaccount:kube-system:')",
)
ETCD_OPERATOR = AdmissionRule(
    admit=_refuse_master_label,
    resources=("nodes", "nodes/status"),
    condition=f"'{MASTER_LABEL}' in object.metadata.?labels.orValue({{}})",
)
PULL_SECRETS = ControllerRule("/api/v1/serviceaccounts", _add_pull_secret)
