"""NetworkPolicies apply to the pod that has a client's address at the time of the connection."""

import asyncio
import contextlib

import pytest

from mcs.agent.gateway import gateway
from mcs.errors import Unavailable
from mcs.kubernetes.kinds import NETWORK_POLICIES, PODS
from tests.support.gateway_source import Client, Home
from tests.support.reachable_proxies import running
from tools.polling import eventually

ADDRESS = "10.0.0.5"
ONLY_HUBS = {
    "podSelector": {"matchLabels": {"app": "web"}},
    "ingress": [{"from": [{"podSelector": {"matchLabels": {"role": "hub"}}}]}],
}


@contextlib.asynccontextmanager
async def run_source():
    async with Home().acting() as source:
        await source.serve()
        await running(source)
        manifest = {"metadata": {"name": "hubs"}, "spec": ONLY_HUBS}
        await source.cluster.create(NETWORK_POLICIES, manifest, namespace="default")
        await asyncio.sleep(1)
        yield source


async def start_client(source, role):
    await source.create_pod(name=role, labels={"role": role})
    status = {"status": {"phase": "Running", "podIP": ADDRESS}}
    await source.cluster.patch(PODS, role, status, namespace="default", subresource="status")


async def is_served(source, address=ADDRESS):
    client = Client(b"hello")
    async with source.connected(client, address) as connection:
        await eventually(lambda: client.heard or connection.done())
        if connection.done():
            with pytest.raises(Unavailable, match="no NetworkPolicy allows"):
                await connection
    return client.heard == b"HELLO"


@pytest.mark.parametrize("roles", [("hub", "spy"), ("spy", "hub")])
async def test_a_pod_does_not_inherit_the_access_of_the_previous_pod_at_its_address(roles):
    async with run_source() as source:
        for role in roles:
            await start_client(source, role)

            assert await is_served(source) == (role == "hub")

            await source.cluster.delete(PODS, role, namespace="default", grace_s=0)


async def test_a_new_pod_may_connect_before_its_kubelet_has_reported_its_address():
    async with run_source() as source:
        connection = asyncio.create_task(is_served(source))
        await asyncio.sleep(3)
        await start_client(source, "hub")

        assert await connection


async def test_two_pods_that_report_the_same_address_must_both_be_allowed():
    async with run_source() as source:
        await start_client(source, "hub")
        await start_client(source, "spy")

        assert not await is_served(source)


async def test_unknown_clients_are_refused_without_using_up_the_connections_to_a_pod():
    async with run_source() as source:
        await start_client(source, "hub")
        count = gateway.MAX_POD_CONNECTIONS
        unknown = asyncio.gather(*(is_served(source, "192.0.2.1") for _ in range(count)))
        await asyncio.sleep(1)

        assert await is_served(source)
        assert await unknown == [False] * count
