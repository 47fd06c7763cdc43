"""The relay's NetworkPolicies with Cilium, and in dual-stack clusters."""

import pytest

from mcs.errors import Forbidden, NotFound
from mcs.kubernetes.kinds import NAMESPACES
from mcs.networking.cilium_policies import (
    CILIUM_ENDPOINTS,
    CILIUM_POLICY_KINDS,
    NETWORK_PLUGIN_ANNOTATION,
)
from tests.relay.service_relays import Relays, set_status
from tests.relay.stand_in_paths import CLIENT, FROM_CLIENTS, run_path

pytestmark = pytest.mark.virtual_time

NAMESPACED, CLUSTER_WIDE = CILIUM_POLICY_KINDS
INTERNET = [{"to": [{"ipBlock": {"cidr": "0.0.0.0/0"}}]}]
NAMESPACE = "k8s:io.kubernetes.pod.namespace"


async def prepare(*, has_cilium=True, setting=""):
    relays = Relays()
    metadata = {"name": "mcs-system", "annotations": {NETWORK_PLUGIN_ANNOTATION: setting}}
    await relays.source.create(NAMESPACES, {"metadata": metadata})
    if has_cilium:
        await relays.source.create(
            CILIUM_ENDPOINTS, {"metadata": {"name": "a"}}, namespace="mcs-system"
        )
    return relays


@pytest.mark.parametrize(
    ("has_cilium", "setting", "answer"),
    [(False, "", "db-0"), (True, "", "reset"), (False, "cilium", "reset"), (True, "other", "db-0")],
)
async def test_an_ip_block_selects_no_pod_with_cilium(has_cilium, setting, answer):
    async with await prepare(has_cilium=has_cilium, setting=setting) as relays:
        await relays.add_policy("client", "Egress", INTERNET)

        assert await relays.greet() == answer


@pytest.mark.parametrize("error", [Forbidden, NotFound])
async def test_the_relay_starts_without_access_to_the_kinds_of_cilium(error):
    async def refuse(request):
        if request.kind.group == "cilium.io":
            raise error("no")

    relays = await prepare(setting="cilium")
    relays.source.before = refuse
    async with relays:
        assert await relays.greet() == "db-0"


def select(labels):
    return {"fromEndpoints": [{"matchLabels": labels}]}


def to_port(port, **more):
    return {"toPorts": [{"ports": [{"port": port}], **more}]}


@pytest.mark.parametrize(
    ("allow", "deny", "answer"),
    [
        (select({"app": "client"}), {}, "db-0"),
        (select({NAMESPACE: "default"}) | to_port("sql"), {}, "db-0"),
        ({"fromEntities": ["cluster"]}, to_port("80"), "db-0"),
        (to_port("5432"), {"fromEntities": ["world"]}, "db-0"),
        ({}, {}, "reset"),
        (select({"app": "other"}), {}, "reset"),
        (select({NAMESPACE: "other"}), {}, "reset"),
        (select({}) | to_port("80"), {}, "reset"),
        ({"fromCIDR": ["0.0.0.0/0"]} | to_port("5432"), {}, "reset"),
        (select({}) | to_port("5432", rules={"http": [{"path": "/a"}]}), {}, "reset"),
        (select({}) | {"authentication": {"mode": "required"}}, {}, "reset"),
        (select({}), select({"app": "client"}), "reset"),
        (select({}), select({"io.cilium.k8s.policy.serviceaccount": "a"}), "reset"),
    ],
)
async def test_a_cilium_policy_opens_a_default_deny_namespace_only_if_that_is_certain(
    allow, deny, answer
):
    async with await prepare() as relays:
        await relays.add_policy("db", "Ingress", [])
        for kind, namespace, rules in (
            (NAMESPACED, "default", {"ingress": [allow]}),
            (CLUSTER_WIDE, "", {"ingressDeny": [deny]}),
        ):
            policy = {"metadata": {"name": "a"}, "spec": {"endpointSelector": {}, **rules}}
            await relays.source.create(kind, policy, namespace=namespace)

        assert await relays.greet() == answer


async def test_a_pod_selector_matches_a_client_that_uses_its_second_ip_family():
    async with run_path() as path:
        await path.source.add_pod("client", CLIENT, {"app": "client"})
        await set_status(path.source.api, "client", podIPs=[{"ip": CLIENT}, {"ip": "fd00::5"}])
        await path.source.allow_only(FROM_CLIENTS)

        assert await path.request(client="fd00::5") == b"HELLO"


async def test_an_ip_block_is_compared_with_the_remote_pods_address_in_the_backends_family():
    async with Relays() as relays:
        addresses = [{"ip": "fd00::5"}, {"ip": "10.1.0.9"}]
        await set_status(relays.source, "client", podIP="fd00::5", podIPs=addresses)
        await relays.add_policy("db", "Ingress", [{"from": [{"ipBlock": {"cidr": "10.1.0.0/16"}}]}])

        assert await relays.greet() == "db-0"
