"""An agent's stolen token can access only opted-in namespaces and the objects of mcs."""

import asyncio
import itertools

import pytest

from tests.attacks.conftest import refused
from tests.control_planes.pairs import Pair
from tests.control_planes.pods import DOMAIN, path, plain

pytestmark = pytest.mark.kubernetes

AGENT = "mcs-system/mcs-agent"
LABELS = {f"{DOMAIN}/proxy-uid": "u", f"{DOMAIN}/attempt": "1", f"{DOMAIN}/source": "c1"}
VIRTUAL = {"virtual-kubelet.io/provider": "mcs"}
LEASES = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases"
ADMISSION = "/apis/admissionregistration.k8s.io/v1"
RBAC = "/apis/rbac.authorization.k8s.io/v1"
TAINT = {"key": "virtual-kubelet.io/provider", "value": "mcs", "effect": "NoSchedule"}
_numbers = itertools.count(1)


@pytest.fixture
def thief(federation):
    return asyncio.run(federation.planes["c1"].api_for(AGENT))


def labelled(name, namespace, **fields):
    """Return a pod with a delegate's labels."""
    made = plain(name, namespace, **fields)
    made["metadata"]["labels"] = dict(LABELS)
    return made


def binding(name, node, **labels):
    target = {"apiVersion": "v1", "kind": "Node", "name": node}
    metadata = {"name": name, "labels": labels}
    return {"apiVersion": "v1", "kind": "Binding", "metadata": metadata, "target": target}


async def test_an_agents_token_creates_only_delegates_and_only_in_opted_in_namespaces(
    thief, closed, namespace
):
    await refused(thief.create(path("mcs-system"), labelled("x", "mcs-system")))
    for where in (closed, "kube-system"):
        assert "agent of mcs" in await refused(thief.create(path(where), labelled("x", where)))
    assert "agent of mcs" in await refused(thief.create(path(namespace), plain("x", namespace)))
    dry = f"{path(namespace)}?dryRun=All"
    assert (await thief.create(dry, labelled("x", namespace)))["metadata"]["name"] == "x"


async def test_an_agents_token_cannot_create_pods_in_the_mcs_namespace_even_if_it_is_opted_in(
    federation, thief
):
    home = "/api/v1/namespaces/mcs-system"
    await federation.planes["c1"].api.merge(
        home, {"metadata": {"labels": {"multicluster-scheduler": "enabled"}}}
    )
    try:
        # The API server may need a moment to notice the label, so try repeatedly.
        for _ in range(20):
            await refused(thief.create(path("mcs-system"), labelled("x", "mcs-system")))
        bound = {
            "metadata": {"name": "mcs-copies"},
            "roleRef": {"kind": "ClusterRole", "name": "mcs-copies"},
            "subjects": [],
        }
        await refused(thief.create(f"{RBAC}/namespaces/mcs-system/rolebindings", bound))
    finally:
        await federation.planes["c1"].api.merge(
            home, {"metadata": {"labels": {"multicluster-scheduler": None}}}
        )


async def test_an_agents_token_cannot_modify_pods_that_mcs_does_not_manage(
    federation, thief, closed, namespace
):
    plane = federation.planes["c1"]
    await plane.apply([plain("victim", namespace)])
    await plane.api.wait_pod("victim", "Running", namespace=namespace)
    for where in (closed, namespace):
        victim = path(where, "victim")
        await refused(thief.merge(victim, {"metadata": {"labels": dict(LABELS)}}))
        await refused(thief.merge(victim, {"spec": {"activeDeadlineSeconds": 1}}))
        await refused(thief.merge(f"{victim}/status", {"status": {"phase": "Failed"}}))
        await refused(thief.merge(f"{victim}/status", {"metadata": {"labels": dict(LABELS)}}))
        await refused(thief.delete(victim))
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "victim"}}
    await refused(thief.create(f"{path(closed, 'victim')}/eviction", eviction))


async def test_an_agents_token_cannot_bind_pods_that_mcs_does_not_manage(
    federation, thief, closed, namespace
):
    plane, name = federation.planes["c1"], f"waiting-{next(_numbers)}"
    await plane.apply([plain(name, closed, nodeSelector={"no": "node"})])
    place = f"{path(closed, name)}/binding"
    for node, labels in (("node-0", {}), ("mcs-c2", {}), ("node-0", VIRTUAL), ("mcs-c2", VIRTUAL)):
        await refused(thief.create(place, binding(name, node, **labels)))
    await refused(thief.create(f"{path(namespace, 'x')}/binding", binding("x", "node-0")))
    assert "nodeName" not in (await plane.api.get(path(closed, name)))["spec"]


async def test_an_agents_token_cannot_modify_real_nodes(federation, thief):
    node, virtual = "/api/v1/nodes/node-0", "/api/v1/nodes/mcs-c2"
    await refused(thief.merge(node, {"spec": {"unschedulable": True}}))
    await refused(thief.merge(node, {"metadata": {"labels": VIRTUAL}}))
    await refused(thief.merge(f"{node}/status", {"status": {"allocatable": {"pods": "0"}}}))
    await refused(thief.delete(node))
    await refused(thief.merge(f"{LEASES}/node-0", {"spec": {"renewTime": None}}))
    for name, labels, taints in (
        ("node-9", VIRTUAL, [TAINT]),
        ("mcs-9", {}, [TAINT]),
        ("mcs-9", VIRTUAL, []),
    ):
        made = {"metadata": {"name": name, "labels": labels}, "spec": {"taints": taints}}
        await refused(thief.create("/api/v1/nodes", made))
    # Pods that were scheduled to a virtual node would never run.
    await refused(thief.merge(virtual, {"spec": {"taints": []}}))
    await refused(thief.merge(f"{virtual}/status", {"status": {"allocatable": {"pods": "9"}}}))


async def test_an_agents_token_cannot_read_secrets_outside_opted_in_namespaces(thief, closed):
    for where in (closed, "kube-system", "mcs-system"):
        await refused(thief.get(f"/api/v1/namespaces/{where}/secrets"))
    await refused(thief.get("/api/v1/secrets"))


async def test_an_agents_token_cannot_change_admission_or_rbac(thief, closed, namespace):
    for place in (
        f"{ADMISSION}/mutatingwebhookconfigurations/mcs-elected-pods",
        f"{ADMISSION}/validatingadmissionpolicies/mcs-agent-pods",
        f"{ADMISSION}/validatingadmissionpolicybindings/mcs-agent-pods",
        f"{RBAC}/clusterroles/mcs-agent",
        f"{RBAC}/clusterroles/mcs-copies",
        f"{RBAC}/clusterrolebindings/mcs-agent",
        f"/api/v1/namespaces/{closed}",
    ):
        await refused(thief.merge(place, {"metadata": {"labels": {"a": "b"}}}))
        await refused(thief.delete(place))
    token = "/api/v1/namespaces/mcs-system/serviceaccounts/mcs-cert-controller/token"
    await refused(thief.create(token, {"spec": {}}))
    await refused(
        thief.create("/api/v1/namespaces/mcs-system/secrets", {"metadata": {"name": "mcs-webhook"}})
    )


async def test_an_agents_token_binds_the_copies_role_only_to_the_agent_in_opted_in_namespaces(
    thief, closed, namespace
):
    def bound(user, role="mcs-copies"):
        group = "rbac.authorization.k8s.io"
        return {
            "metadata": {"name": f"more-{next(_numbers)}"},
            "roleRef": {"apiGroup": group, "kind": "ClusterRole", "name": role},
            "subjects": [{"apiGroup": group, "kind": "User", "name": user}],
        }

    me = "system:serviceaccount:mcs-system:mcs-agent"
    await refused(thief.create(f"{RBAC}/namespaces/{closed}/rolebindings", bound(me)))
    here = f"{RBAC}/namespaces/{namespace}/rolebindings"
    await refused(thief.create(here, bound("mallory")))
    await refused(thief.create(here, bound(me, "admin")))
    assert await thief.create(f"{here}?dryRun=All", bound(me))


async def test_outside_opted_in_namespaces_an_agents_token_can_create_only_one_kind_of_event(
    thief, closed
):
    def event(reason):
        about = {"kind": "Pod", "namespace": closed, "name": "victim"}
        return {"metadata": {"generateName": "x"}, "involvedObject": about, "reason": reason}

    place = f"/api/v1/namespaces/{closed}/events"
    await refused(thief.create(place, event("RunThis")))
    assert await thief.create(place, event("NotElected"))


async def test_an_agents_token_cannot_modify_the_endpoint_slices_of_other_controllers(
    federation, thief, closed, namespace
):
    def piece(name, manager):
        labels = {"endpointslice.kubernetes.io/managed-by": manager}
        metadata = {"name": name, "labels": labels}
        return {"metadata": metadata, "addressType": "IPv4", "endpoints": []}

    slices = "/apis/discovery.k8s.io/v1/namespaces/{}/endpointslices"
    here, other = slices.format(namespace), "endpointslice-controller.k8s.io"
    await federation.planes["c1"].api.create(here, piece("others", other))
    await refused(thief.merge(f"{here}/others", piece("others", "mcs-gateway")))
    await refused(thief.delete(f"{here}/others"))
    await refused(thief.create(here, piece("new", other)))
    await refused(thief.create(slices.format(closed), piece("new", "mcs-gateway")))
    assert await thief.create(here, piece("new", "mcs-gateway"))
    await refused(thief.merge(f"{here}/new", piece("new", other)))
    assert await thief.delete(f"{here}/new")


async def test_the_requests_that_an_agent_needs_for_normal_operation_are_allowed(
    federation, namespace
):
    read = {agent: len(agent.log.read_text()) for agent in federation.agents.values()}
    pair = await Pair(federation, namespace).start()
    await pair.delete()
    await pair.gone()

    for agent, before in read.items():
        assert "agent of mcs" not in agent.log.read_text()[before:]
