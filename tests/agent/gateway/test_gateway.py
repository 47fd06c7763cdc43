"""Tests for the gateway, which connects Services to their remote pods."""

import contextlib

import pytest

from mcs.agent.feedback import feedback
from mcs.agent.gateway import gateway
from mcs.errors import Forbidden, NoAnswer, Refused, Unavailable
from mcs.kubernetes.kinds import NETWORK_POLICIES, PODS, SERVICES, ServicePort
from mcs.networking.gateway_slices import (
    ENDPOINT_SLICES,
    build_endpoint_slice_manifest,
    build_endpoint_slice_spec,
)
from mcs.runtime.counters import COUNTERS
from tests.support.feedback_source import condition
from tests.support.gateway_source import ADDRESS, HTTP, Client, Home
from tests.support.members import settled
from tests.support.reachable_proxies import running, service
from tools.polling import eventually


async def is_ready(proxy, status="True"):
    return condition(await proxy.pod(), "Ready").status == status


async def test_a_service_reaches_its_remote_pod_and_the_pod_becomes_ready():
    async with Home().acting() as source:
        await source.serve()
        proxy = await running(source)

        await eventually(lambda: is_ready(proxy))
        found = await source.slice()
        assert [each.addresses for each in found.endpoints] == [(ADDRESS,)]
        assert [each.name for each in found.ports] == ["http"]
        client = Client(b"hello ", b"there")
        async with source.connected(client):
            await eventually(lambda: client.heard == b"HELLO THERE")
        assert {*source.target.asked} == {("c2", "a", "8888")}
        assert all(each.closed for each in source.target.opened)
        assert (await proxy.pod()).status.pod_ip is None
        assert "NotReachable" not in await source.events()

        counted = "gateway_bytes", "default/web"
        assert COUNTERS[counted] > 0
        await source.cluster.delete(SERVICES, "web", namespace="default")
        # The counter must be dropped, or the metrics would grow with every Service name.
        await eventually(lambda: counted not in COUNTERS)


async def test_a_proxy_shows_how_to_allow_gateway_connections_while_its_target_forbids_them(
    monkeypatch,
):
    monkeypatch.setattr(gateway, "RETRY_S", 0.02)
    home = Home()
    home.target.refusal = "forbidden. The cluster where the pod runs allows this with: kubectl x"
    async with home.acting() as source:
        await source.serve()
        proxy = await running(source)

        await eventually(lambda: _says(proxy, "allows this with: kubectl x"))
        # The command comes last, so that users can copy it.
        assert condition(await proxy.pod(), "Ready").message.endswith("kubectl x")
        assert await source.slice() is None
        source.target.refusal = ""
        await eventually(lambda: is_ready(proxy))
        assert await source.slice()


async def test_repeated_failed_probes_do_not_rewrite_pod_conditions(monkeypatch):
    monkeypatch.setattr(gateway, "RETRY_S", 0.02)
    home = Home()
    home.target.refusal = 'pods "{pod}" is forbidden'
    async with home.acting() as source:
        await source.serve()
        pods = [await running(source, name=name) for name in ("a", "b")]
        for pod in pods:
            await eventually(lambda pod=pod: _says(pod, "pods is forbidden"))
        await settled()
        source.writes.clear()
        before = len(source.target.asked)
        await eventually(lambda: len(source.target.asked) > before + 3)
        await settled()
        assert source.writes == []


async def _says(proxy, text):
    found = condition(await proxy.pod(), "Ready")
    return found.reason == "NotReachable" and text in found.message


async def test_a_remote_pod_becomes_unready_after_the_gateway_fails_to_connect_to_it():
    async with Home().acting() as source:
        await source.serve()
        proxy = await running(source)
        await eventually(lambda: is_ready(proxy))

        source.target.error = NoAnswer("cluster c2 does not answer")
        async with source.connected(Client()) as connection:
            with pytest.raises(Unavailable, match="c2 does not answer"):
                await connection
        await eventually(lambda: _says(proxy, "cluster c2 does not answer"))
        await eventually(lambda: _is_gone(source))


async def test_an_unresponsive_pod_does_not_block_connections_to_other_pods():
    async with Home().acting() as source:
        await source.serve()
        pods = [await running(source, name=name) for name in ("a", "b")]
        for pod in pods:
            await eventually(lambda pod=pod: is_ready(pod))

        source.target.broken = "a"
        answered = 0
        for _ in range(4):
            client = Client(b"hello")
            async with source.connected(client) as connection:
                await eventually(lambda client=client, each=connection: client.heard or each.done())
            answered += client.heard == b"HELLO"
            await settled()
        assert answered >= 2
        assert all([await is_ready(pod) for pod in pods])


async def test_an_unready_pod_does_not_make_the_other_remote_pods_unreachable():
    async with Home().acting() as source:
        pods = [await running(source, name=name) for name in ("a", "b")]
        source.target.broken = "a"
        pods[0].observe(conditions=[{"type": "Ready", "status": "False"}])
        await eventually(lambda: is_ready(pods[0], "False"))

        await source.serve()
        await eventually(source.slice)
        await settled()
        assert "NotReachable" not in await source.events()


async def test_pods_stay_ready_while_their_target_is_at_its_connection_limit():
    async with Home().acting() as source:
        await source.serve()
        proxy = await running(source)
        await eventually(lambda: is_ready(proxy))

        source.target.error = Refused("cluster c2 already serves 512 connections")
        before = len(source.target.asked)
        async with source.connected(Client()) as connection:
            with pytest.raises(Refused):
                await connection
        # The second request is the probe after the failed connection.
        await eventually(lambda: len(source.target.asked) == before + 2)
        await settled()
        assert await is_ready(proxy)
        assert await source.slice()


@pytest.mark.parametrize("limit", ["MAX_CONNECTIONS", "MAX_POD_CONNECTIONS"])
async def test_the_number_of_connections_through_the_gateway_is_limited(monkeypatch, limit):
    monkeypatch.setattr(gateway, limit, 1)
    async with Home().acting() as source:
        await source.serve()
        await running(source)

        first = Client(b"a")
        async with source.connected(first):
            await eventually(lambda: first.heard)
            async with source.connected(Client()) as second:
                with pytest.raises(Unavailable, match="too many connections"):
                    await second
        again = Client(b"b")
        async with source.connected(again):
            await eventually(lambda: again.heard)


async def test_one_pod_cannot_use_all_connections_of_the_gateway(monkeypatch):
    monkeypatch.setattr(gateway, "MAX_CONNECTIONS", 4)
    monkeypatch.setattr(gateway, "MAX_POD_CONNECTIONS_WHEN_BUSY", 1)
    async with Home().acting() as source:
        await source.serve()
        await running(source)

        clients = [Client(b"a"), Client(b"b")]
        async with source.connected(clients[0]), source.connected(clients[1]):
            await eventually(lambda: all(each.heard for each in clients))
            async with source.connected(Client(b"")) as third:
                with pytest.raises(Unavailable, match="too many connections"):
                    await third


async def test_a_service_is_exposed_once_a_gateway_port_is_free(monkeypatch):
    monkeypatch.setattr(gateway, "RETRY_S", 0.02)
    home = Home()
    home.gateways.full = True
    async with home.acting() as source:
        await source.serve()
        proxy = await running(source)
        assert await is_ready(proxy, "False")

        source.gateways.full = False
        await eventually(lambda: is_ready(proxy))


async def _is_gone(source):
    return await source.slice() is None


@pytest.mark.parametrize("spec", [{"clusterIP": "None"}, {"ports": [HTTP | {"protocol": "UDP"}]}])
async def test_the_gateway_does_not_forward_headless_or_udp_services(spec):
    async with Home().acting() as source:
        await source.serve(**spec)
        proxy = await running(source)

        await eventually(lambda: _says(proxy, "headless"))
        assert source.target.asked == []


async def test_a_pod_is_not_ready_if_one_service_port_cannot_be_forwarded():
    udp = {"name": "quic", "port": 443, "protocol": "UDP"}
    async with Home().acting() as source:
        await source.serve(ports=[HTTP, udp])
        proxy = await running(source)
        found = await eventually(source.slice)
        await settled()

        assert [each.name for each in found.ports] == ["http"]
        assert await _says(proxy, "nor UDP")


async def test_clusters_with_connected_pod_networks_need_no_gateway():
    async with Home(joined=("c2",)).acting() as source:
        await source.serve()
        proxy = await running(source)
        await eventually(lambda: is_ready(proxy))
        await settled()

        assert await source.slices() == {}
        assert source.target.asked == []


async def test_a_local_pod_needs_no_gateway():
    async with Home().acting() as source:
        await source.serve()
        proxy = await running(source, "c1")
        await eventually(lambda: is_ready(proxy))
        await settled()

        assert await source.slices() == {}
        assert source.target.asked == []


async def test_the_gateway_deletes_its_endpoint_slice_when_the_service_or_its_last_pod_is_gone():
    async with Home().acting() as source:
        await source.serve()
        await running(source)
        await eventually(source.slice)

        await source.cluster.patch(
            SERVICES, "web", {"spec": {"selector": {"app": "other"}}}, namespace="default"
        )
        await eventually(lambda: _is_gone(source))
        await eventually(lambda: not source.gateways.accepting)
        await source.cluster.patch(
            SERVICES, "web", {"spec": {"selector": {"app": "web"}}}, namespace="default"
        )
        await eventually(source.slice)
        await source.cluster.delete(SERVICES, "web", namespace="default")
        await eventually(lambda: _is_gone(source))


async def test_remote_pods_stay_ready_when_a_new_leader_takes_over_the_gateway(monkeypatch):
    # A delayed status update could hide a brief loss of readiness.
    monkeypatch.setattr(feedback, "STATUS_DELAY_S", 0.0)
    async with Home().acting() as first:
        await first.serve()
        proxy = await running(first)
        await eventually(lambda: is_ready(proxy))
    # A remaining slice would send connections to the stopped agent.
    assert await first.slices() == {}
    second = Home(log=first.log, cluster=first.cluster)
    second.gateways.address = "10.0.0.10"
    second.target.answers.clear()
    async with second.acting():
        await settled()
        assert await is_ready(proxy)
        second.target.answers.set()
        await eventually(lambda: _moved(second))
        await settled()

        assert await is_ready(proxy)
        assert second.writes == []


async def _moved(source):
    found = await source.slice()
    return found and found.endpoints[0].addresses == ("10.0.0.10",)


async def test_network_policies_apply_to_clients_of_the_gateway():
    only_hubs = {
        "podSelector": {"matchLabels": {"app": "web"}},
        "policyTypes": ["Ingress"],
        "ingress": [{"from": [{"podSelector": {"matchLabels": {"role": "hub"}}}]}],
    }
    async with Home().acting() as source:
        await source.serve()
        for name, address, role in ("hub", "10.0.0.5", "hub"), ("spy", "10.0.0.6", "spy"):
            await source.create_pod(name=name, labels={"role": role})
            status = {"status": {"phase": "Running", "podIP": address}}
            await source.cluster.patch(
                PODS, name, status, namespace="default", subresource="status"
            )
        proxy = await running(source)
        await eventually(lambda: is_ready(proxy))
        manifest = {"metadata": {"name": "hubs"}, "spec": only_hubs}
        await source.cluster.create(NETWORK_POLICIES, manifest, namespace="default")
        await settled()

        async with source.connected(Client(b"spy"), "10.0.0.6") as connection:
            with pytest.raises(Unavailable, match="no NetworkPolicy allows"):
                await connection
        asked = []

        async def count(request):
            if request.verb == "list" and request.kind is PODS:
                asked.append(request)
                await settled()

        source.cluster.before = count
        clients = [Client(b"hub") for _ in range(10)]
        async with contextlib.AsyncExitStack() as stack:
            for client in clients:
                await stack.enter_async_context(source.connected(client, "10.0.0.5"))
            await eventually(lambda: all(client.heard == b"HUB" for client in clients))
        # The connections that arrive during the first lookup share the second lookup.
        assert len(asked) == 2


async def test_a_missing_endpoint_slice_permission_is_shown_in_the_ready_condition():
    async def refuse(request):
        if request.kind is ENDPOINT_SLICES:
            raise Forbidden("endpointslices is forbidden")

    home = Home()
    home.cluster.before = refuse
    async with home.acting() as source:
        await source.serve()
        proxy = await running(source)
        found = condition(await proxy.pod(), "Ready")
        assert (found.status, found.reason) == ("False", "Connecting")
        assert "run `mcs install` or `helm upgrade` again" in found.message

        await source.cluster.patch(
            PODS, "a", {"metadata": {"ownerReferences": None}}, namespace="default"
        )
        await eventually(lambda: is_ready(proxy))


async def test_the_gateway_does_not_reuse_ports_listed_in_endpoint_slices_of_a_previous_agent():
    """A crashed agent leaves EndpointSlices behind, which still direct traffic to its ports."""
    async with Home().acting() as first:
        await first.serve()
        proxy = await running(first)
        await eventually(lambda: is_ready(proxy))
    other = service(ports=[HTTP]) | {"metadata": {"name": "z"}}
    uid = (await first.cluster.create(SERVICES, other, namespace="default")).metadata.uid
    ports = {ServicePort(port=80): 11249, ServicePort(port=443): 11248}
    left = build_endpoint_slice_manifest("z", uid, build_endpoint_slice_spec(ADDRESS, ports))
    await first.cluster.create(ENDPOINT_SLICES, left, namespace="default")
    async with Home(log=first.log, cluster=first.cluster).acting() as second:
        found = await eventually(second.slice)
        assert found.ports[0].port not in (11248, 11249)


async def test_endpoint_slices_of_other_controllers_are_not_modified():
    labels = {"kubernetes.io/service-name": "web"}
    other = {"metadata": {"name": "web-x1", "labels": labels}, "addressType": "IPv4"}
    async with Home().acting() as source:
        await source.cluster.create(ENDPOINT_SLICES, other, namespace="default")
        before = (await source.slices())["web-x1"]
        await source.serve()
        await running(source)
        await eventually(source.slice)
        await source.cluster.delete(SERVICES, "web", namespace="default")
        await eventually(lambda: _is_gone(source))

        assert await source.slices() == {"web-x1": before}
