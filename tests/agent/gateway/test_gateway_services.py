"""Tests for the connections that must drain, and for Services that the gateway cannot serve."""

import asyncio

import pytest

from mcs.kubernetes.kinds import PODS, SERVICES
from tests.support.feedback_source import condition
from tests.support.gateway_source import Client, Home
from tests.support.reachable_proxies import running
from tools.polling import eventually

_OTHER_LABEL = {"metadata": {"labels": {"app": "other"}}}
REMOVALS = {
    "pod deleted": lambda cluster: cluster.delete(PODS, "a", namespace="default"),
    "pod relabeled": lambda cluster: cluster.patch(PODS, "a", _OTHER_LABEL, namespace="default"),
    "service deleted": lambda cluster: cluster.delete(SERVICES, "web", namespace="default"),
}


@pytest.mark.parametrize("remove", REMOVALS.values(), ids=REMOVALS)
async def test_the_gateway_keeps_open_connections_when_the_last_pod_leaves_a_service(remove):
    async with Home().acting() as source:
        await source.serve()
        await running(source)
        client = Client(b"a")
        async with source.connected(client):
            await eventually(lambda: client.heard)

            await remove(source.cluster)
            await asyncio.sleep(5)

            assert await source.slice() is None
            # Closing a listener would interrupt its connections.
            assert source.gateways.accepting
        await eventually(lambda: not source.gateways.accepting)


@pytest.mark.parametrize(
    ("spec", "text"),
    [
        ({"internalTrafficPolicy": "Local"}, "Set internalTrafficPolicy: Cluster"),
        ({"externalTrafficPolicy": "Local"}, "Set externalTrafficPolicy: Cluster"),
        ({"ipFamilies": ["IPv6"]}, "Set ipFamilyPolicy: PreferDualStack"),
    ],
)
async def test_a_pod_is_not_ready_if_its_service_ignores_the_endpoint_of_the_gateway(spec, text):
    async with Home().acting() as source:
        await source.serve(**spec)
        proxy = await running(source)
        await asyncio.sleep(5)

        ready = condition(await proxy.pod(), "Ready")
        assert (ready.status, ready.reason) == ("False", "NotReachable")
        assert text in ready.message
