"""The imitated platforms apply their rules. Otherwise, the tests of mcs on them could not fail."""

import pytest

from tools.cluster.api import ApiError
from tools.cluster.controlplane import ControlPlane, KubectlFailed, Options
from tools.cluster.platforms.network_plugins import OVN_ANNOTATION
from tools.cluster.platforms.openshift import MASTER_LABEL
from tools.cluster.platforms.security_constraints import UID_RANGE
from tools.cluster.platforms.signing_requests import is_signed_by_eks

PODS = "/api/v1/namespaces/default/pods"
WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"


def build_pod(name, **spec):
    containers = [{"name": "main", "image": "shell"}]
    return {"metadata": {"name": name}, "spec": {"containers": containers, **spec}}


async def add_virtual_node(plane, address, port):
    """Create a node without a machine, and a pod `virtual` on that node."""
    status = {
        "addresses": [{"type": "InternalIP", "address": address}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": port}},
    }
    await plane.api.create("/api/v1/nodes", {"metadata": {"name": "virtual"}, "status": status})
    await plane.api.create(PODS, build_pod("virtual", nodeName="virtual"))


def get_api_port(plane):
    return int(plane.url.rpartition(":")[2])


@pytest.mark.kubernetes
async def test_a_default_cluster_has_the_rules_of_aks_and_ovn_and_verifies_kubelets():
    async with ControlPlane("mixed") as plane:
        webhook = {"name": "unused.platform.test", "clientConfig": {"url": plane.url}}
        webhook |= {"sideEffects": "None", "admissionReviewVersions": ["v1"]}
        await plane.api.create(WEBHOOKS, {"metadata": {"name": "a"}, "webhooks": [webhook]})
        await plane.api.wait(f"{WEBHOOKS}/a", lambda stored: "azure.com/managedby" in str(stored))

        await plane.add_nodes(1)
        await plane.api.create(PODS, build_pod("a"))
        pod = await plane.api.wait_pod("a", "Running")
        assert OVN_ANNOTATION in pod["metadata"]["annotations"]
        patch = {"metadata": {"annotations": {OVN_ANNOTATION: "{}"}}}
        with pytest.raises(ApiError, match="only the network plugin"):
            await plane.api.merge(f"{PODS}/a/status", patch)

        flag = f"--kubelet-certificate-authority={plane.folder}/ca.crt"
        assert flag in plane.processes["apiserver"].command


@pytest.mark.kubernetes
@pytest.mark.soak
async def test_openshift_restricts_ids_endpoints_and_the_master_label():
    async with ControlPlane("openshift", Options(platform="OpenShift")) as plane:
        await plane.kubectl("create", "role", "user", "--verb=*", "--resource=pods,endpoints")
        await plane.kubectl("create", "rolebinding", "user", "--role=user", "--user=jane")
        await plane.add_nodes(1)
        jane = plane.api_for_user("jane")

        pod = await jane.create(PODS, build_pod("plain"))
        namespace = await plane.api.get("/api/v1/namespaces/default")
        user = pod["spec"]["containers"][0]["securityContext"]["runAsUser"]
        assert namespace["metadata"]["annotations"][UID_RANGE] == f"{user}/10000"
        for key, value in ("runAsUser", 1000), ("fsGroup", 1), ("seLinuxOptions", {"level": "s0"}):
            with pytest.raises(ApiError, match=f"{key} must be"):
                await jane.create(PODS, build_pod("fixed", securityContext={key: value}))

        pod = await plane.api.create(PODS, build_pod("admin"))
        assert pod["metadata"]["annotations"]["openshift.io/scc"] == "anyuid"
        with pytest.raises(ApiError, match="anyuid: not granted"):
            await jane.merge(f"{PODS}/admin", {"metadata": {"labels": {"a": "b"}}})

        endpoints = {"metadata": {"name": "a"}, "subsets": [{"addresses": [{"ip": "10.96.0.9"}]}]}
        with pytest.raises(ApiError, match="is restricted"):
            await jane.create("/api/v1/namespaces/default/endpoints", endpoints)
        with pytest.raises(KubectlFailed, match="would restart etcd"):
            await plane.kubectl("label", "node/node-0", f"{MASTER_LABEL}=false")


@pytest.mark.kubernetes
@pytest.mark.soak
async def test_gke_refuses_a_critical_pod_without_a_quota():
    async with ControlPlane("gke", Options(platform="GKE")) as plane:
        assert "-gke." in plane.version
        with pytest.raises(ApiError, match="insufficient quota"):
            await plane.api.create(PODS, build_pod("a", priorityClassName="system-node-critical"))


@pytest.mark.kubernetes
@pytest.mark.soak
async def test_k3s_has_no_tunnel_to_the_internal_ip_of_a_virtual_node():
    async with ControlPlane("k3s", Options(platform="k3s")) as plane:
        assert "+k3s" in plane.version
        await add_virtual_node(plane, plane.address, get_api_port(plane))
        with pytest.raises(KubectlFailed, match="502 Bad Gateway"):
            await plane.kubectl("logs", "virtual")


@pytest.mark.parametrize(
    ("signer", "user", "name", "usage", "expected"),
    [
        ("kubernetes.io/kubelet-serving", "system:node:a", "csr-a", "server auth", True),
        ("kubernetes.io/kubelet-serving", "jane", "a", "server auth", False),
        ("beta.eks.amazonaws.com/app-serving", "jane", "a", "server auth", True),
        ("beta.eks.amazonaws.com/app-serving", "jane", "csr-a", "server auth", False),
        ("beta.eks.amazonaws.com/app-serving", "jane", "a", "client auth", False),
    ],
)
def test_eks_signs_for_workloads_only_with_its_own_signer(signer, user, name, usage, expected):
    spec = {"signerName": signer, "username": user, "usages": [usage]}

    assert is_signed_by_eks({"metadata": {"name": name}, "spec": spec}) is expected
