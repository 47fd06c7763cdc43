"""Tests that a remote pod behind a Service is ready only if the source can reach it."""

import pytest

from mcs.kubernetes.kinds import SERVICES
from tests.support.feedback_source import Source, condition
from tests.support.reachable_proxies import running, service
from tools.polling import eventually


async def ready(proxy):
    return condition(await proxy.pod(), "Ready")


async def test_a_remote_pod_that_its_service_cannot_reach_is_not_ready():
    async with Source().acting() as source:
        await source.cluster.create(SERVICES, service(), namespace="default")
        proxy = await running(source)

        shown = await ready(proxy)
        assert (shown.status, shown.reason) == ("False", "NotReachable")
        assert "Service web selects this pod, which runs in cluster c2" in shown.message
        assert "--joined-network c2" in shown.message
        assert (await proxy.pod()).status.pod_ip is None
        assert (await eventually(source.events))["NotReachable"] == shown.message


async def test_a_remote_pod_that_never_restarts_is_ready_even_if_its_service_cannot_reach_it():
    """No rollout depends on its readiness, and Kueue would evict its Job if it were unready."""
    async with Source().acting() as source:
        await source.cluster.create(SERVICES, service(), namespace="default")
        proxy = await running(source, restartPolicy="Never")

        assert (await ready(proxy)).status == "True"
        assert (await proxy.pod()).status.pod_ip is None


async def test_a_remote_pod_without_a_controller_is_ready_even_if_its_service_cannot_reach_it():
    """No rollout depends on its readiness, but the operator of a distributed job may."""
    async with Source().acting() as source:
        await source.cluster.create(SERVICES, service(), namespace="default")

        assert (await ready(await running(source, owners=()))).status == "True"


@pytest.mark.parametrize(
    ("subdomain", "address", "status"),
    [("web", "None", "True"), ("web", "10.96.0.7", "False"), ("another", "None", "False")],
)
async def test_a_remote_pod_is_ready_if_its_subdomain_names_the_headless_service_that_selects_it(
    subdomain, address, status
):
    async with Source().acting() as source:
        await source.cluster.create(SERVICES, service(clusterIP=address), namespace="default")

        proxy = await running(source, subdomain=subdomain)

        assert (await ready(proxy)).status == status


async def test_the_readiness_of_a_remote_pod_is_updated_when_its_services_change():
    async with Source().acting() as source:
        proxy = await running(source)
        assert (await ready(proxy)).status == "True"

        await source.cluster.create(SERVICES, service(), namespace="default")
        await eventually(lambda: _is(proxy, "False"))
        change = {"spec": {"selector": {"app": "other"}}}
        await source.cluster.patch(SERVICES, "web", change, namespace="default")
        await eventually(lambda: _is(proxy, "True"))
        change = {"spec": {"selector": {"app": "web"}}}
        await source.cluster.patch(SERVICES, "web", change, namespace="default")
        await eventually(lambda: _is(proxy, "False"))
        await source.cluster.delete(SERVICES, "web", namespace="default")
        await eventually(lambda: _is(proxy, "True"))


async def _is(proxy, status):
    return (await ready(proxy)).status == status


@pytest.mark.parametrize("pattern", ["c2", "c*", "*"])
async def test_a_remote_pod_on_a_directly_reachable_network_is_ready_and_shows_its_ip(pattern):
    async with Source(joined=(pattern,)).acting() as source:
        await source.cluster.create(SERVICES, service(), namespace="default")
        proxy = await running(source)

        assert (await ready(proxy)).status == "True"
        assert (await proxy.pod()).status.pod_ip == "10.0.0.7"


async def test_a_local_pod_is_ready_and_shows_its_ip_address():
    async with Source(joined=("c3",)).acting() as source:
        await source.cluster.create(SERVICES, service(), namespace="default")
        proxy = await running(source, "c1")

        assert (await ready(proxy)).status == "True"
        assert (await proxy.pod()).status.pod_ip == "10.0.0.7"


@pytest.mark.parametrize(
    "spec",
    [
        {"selector": None},
        {"selector": {"app": "web", "tier": "front"}},
        {"type": "ExternalName", "externalName": "example.com"},
        {"publishNotReadyAddresses": True},
    ],
)
async def test_a_remote_pod_stays_ready_if_its_services_do_not_depend_on_its_readiness(spec):
    async with Source().acting() as source:
        await source.cluster.create(SERVICES, service(**spec), namespace="default")

        assert (await ready(await running(source))).status == "True"
