"""The connections and the instructions of stand-ins, through the relays of two clusters."""

import asyncio
import contextlib

import msgspec
import pytest

from mcs.deployment.workloads import build_app_labels
from mcs.errors import Unavailable
from mcs.kubernetes.kinds import NETWORK_POLICIES, PODS
from mcs.names import RELAY_APP
from mcs.networking.stand_ins import build_route_patch, parse_stand_in
from tests.relay.stand_in_paths import (
    CLIENT,
    DELEGATE,
    FROM_CLIENTS,
    KEYS,
    NAMESPACE,
    RELAY,
    ROUTE,
    STAND_IN,
    read_instruction,
    run_path,
)

pytestmark = pytest.mark.virtual_time


async def change_route(path, **fields):
    stand_in = parse_stand_in(await path.source.api.get(PODS, "web", namespace=NAMESPACE), KEYS)
    patch = build_route_patch(stand_in, msgspec.structs.replace(ROUTE, **fields), KEYS)
    await path.source.api.patch(PODS, "web", patch, namespace=NAMESPACE)


async def test_a_connection_reaches_the_delegate_and_a_closed_port_resets_it():
    async with run_path() as path:
        assert await path.request() == b"HELLO"
        with pytest.raises(Unavailable):
            await path.request(port=81)


async def test_a_stand_in_receives_its_ports_and_each_change_of_them():
    async with run_path() as path:
        connection = await path.greet()
        assert await read_instruction(connection) == {"ports": [80, 81], "problem": ""}

        await change_route(path, ports=(80, 82))

        assert await read_instruction(connection, 0.1) == {"ports": [80, 82], "problem": ""}


async def test_a_stand_in_needs_a_ready_delegate_only_while_its_target_is_lost():
    async with run_path() as path:
        connection = await path.greet()

        await change_route(path, is_target_lost=True)
        assert "not ready in cluster c2" in (await read_instruction(connection))["problem"]
        await change_route(path)
        assert (await read_instruction(connection))["problem"] == ""


async def test_the_relay_waits_for_the_kubelet_to_report_the_address_of_a_stand_in():
    async with run_path() as path:
        await path.source.set_address("web", None, NAMESPACE)
        connection = await path.greet()
        await asyncio.sleep(2)
        await path.source.set_address("web", STAND_IN, NAMESPACE)

        assert (await read_instruction(connection))["problem"] == ""


async def test_an_application_sees_only_one_test_connection():
    async with run_path() as path:
        await read_instruction(await path.greet(), 600)

        assert path.target.network.dialed == [(DELEGATE, 80)]


async def test_a_pod_is_unreachable_while_the_relay_of_its_target_is_down():
    async with run_path() as path:
        connection = await path.greet()
        await read_instruction(connection)

        await path.target.stop_relay()
        assert "c2 does not respond" in (await read_instruction(connection, 25))["problem"]
        path.target.start_relay()
        assert (await read_instruction(connection, 15))["problem"] == ""


@pytest.mark.parametrize("trigger", ["a new policy", "a client"])
async def test_a_pod_is_unreachable_while_the_network_of_its_target_drops_packets(trigger):
    async with run_path() as path:
        connection = await path.greet()
        await read_instruction(connection)

        path.target.network.drops = True
        if trigger == "a new policy":
            await path.target.allow_only()
        else:
            with pytest.raises(Unavailable):
                await path.request()
        assert "connect to port 80" in (await read_instruction(connection, 20))["problem"]
        path.target.network.drops = False
        assert (await read_instruction(connection, 20))["problem"] == ""


async def test_a_refused_test_connection_is_a_problem_only_if_a_network_policy_forbids_it():
    async with run_path() as path:
        await change_route(path, tested_ports=(81,))
        connection = await path.greet()
        assert (await read_instruction(connection))["problem"] == ""

        await path.target.allow_only(FROM_CLIENTS)
        assert "connect to port 81" in (await read_instruction(connection, 15))["problem"]

        await path.target.api.delete(NETWORK_POLICIES, "only", namespace="default")
        relays = {
            "namespaceSelector": {},
            "podSelector": {"matchLabels": build_app_labels(RELAY_APP)},
        }
        await path.target.allow_only({"from": [relays]})
        assert (await read_instruction(connection, 15))["problem"] == ""


async def test_the_network_policies_of_the_source_apply_to_the_client_that_the_stand_in_names():
    async with run_path() as path:
        await path.source.add_pod("client", CLIENT, {"app": "client"})
        await path.source.add_pod("other", "10.0.0.4", {"app": "other"})
        await path.source.allow_only(FROM_CLIENTS | {"ports": [{"port": "http"}]})

        assert await path.request() == b"HELLO"
        for options in {"client": "10.0.0.4"}, {"client": "192.0.2.1"}, {"port": 81}:
            with pytest.raises(Unavailable):
                await path.request(**options)
        assert path.target.network.dialed == [(DELEGATE, 80)]


@pytest.mark.parametrize(
    ("rule", "is_allowed"),
    [
        ({"to": [{"podSelector": {"matchLabels": ROUTE.labels}}]}, True),
        ({"to": [{"podSelector": {"matchLabels": {"app": "other"}}}]}, False),
        ({"to": [{"ipBlock": {"cidr": f"{STAND_IN}/32"}}]}, True),
        ({"to": [{"ipBlock": {"cidr": "192.0.2.0/24"}}]}, False),
        ({"ports": [{"port": "http"}]}, True),
        ({"ports": [{"port": 81}]}, False),
    ],
)
async def test_egress_to_all_stand_ins_opens_only_the_pods_that_a_client_may_reach(
    rule, is_allowed
):
    stand_ins = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": NAMESPACE}}}
    spec = {"podSelector": {}, "policyTypes": ["Egress"], "egress": [{"to": [stand_ins]}, rule]}
    async with run_path() as path:
        policy = {"metadata": {"name": "egress"}, "spec": spec}
        await path.source.api.create(NETWORK_POLICIES, policy, namespace=ROUTE.namespace)
        await path.source.add_pod("client", CLIENT, {"app": "client"})
        await asyncio.sleep(1)

        with contextlib.nullcontext() if is_allowed else pytest.raises(Unavailable):
            assert await path.request() == b"HELLO"


async def test_only_the_connections_of_a_real_relay_count_as_already_checked():
    async with run_path() as path:
        await path.source.allow_only()
        await path.source.add_pod("relay", RELAY, build_app_labels(RELAY_APP), "mcs-system")
        await path.source.add_pod("impostor", CLIENT, build_app_labels(RELAY_APP))

        assert await path.request(client=RELAY) == b"HELLO"
        with pytest.raises(Unavailable):
            await path.request(client=CLIENT)


async def test_an_allowed_client_can_connect_before_its_kubelet_has_reported_its_address():
    async with run_path() as path:
        await path.source.allow_only(FROM_CLIENTS)
        request = asyncio.create_task(path.request())
        await asyncio.sleep(2)

        await path.source.add_pod("client", CLIENT, {"app": "client"})

        assert await request == b"HELLO"


@pytest.mark.parametrize("change", ["has ended", "still reports the address", "has lost its label"])
async def test_an_address_loses_its_permission_as_soon_as_its_pod_changes(change):
    async with run_path() as path:
        await path.source.allow_only(FROM_CLIENTS)
        await path.source.add_pod("client", CLIENT, {"app": "client"})
        assert await path.request() == b"HELLO"

        if change == "has lost its label":
            patch = {"metadata": {"labels": {"app": "other"}}}
            await path.source.api.patch(PODS, "client", patch, namespace="default")
            await asyncio.sleep(0.1)
        else:
            phase = "Succeeded" if change == "has ended" else "Running"
            await path.source.set_address("client", CLIENT, phase=phase)
            await path.source.add_pod("other", CLIENT, {"app": "other"})

        with pytest.raises(Unavailable):
            await path.request()


async def test_an_allowed_client_outside_the_cluster_does_not_wait_for_a_pod_with_its_address():
    async with run_path() as path:
        await path.source.allow_only({"from": [{"ipBlock": {"cidr": "192.0.2.0/24"}}]})

        assert await asyncio.wait_for(path.request(client="192.0.2.1"), 1) == b"HELLO"
