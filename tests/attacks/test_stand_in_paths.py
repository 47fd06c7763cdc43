"""Attacks on the path from a stand-in to a remote pod, on clusters in memory."""

import asyncio

import msgspec
import pytest

from mcs.errors import Refused, Unavailable
from mcs.kubernetes.kinds import PODS
from mcs.names import STAND_IN_PORT
from mcs.relay.delegate_ports import CHECK_TOPIC, CONNECT_TOPIC, MAX_TESTED_PORTS, NO_DELEGATE
from mcs.testing.tcp import create_connection_pair
from tests.relay.stand_in_paths import (
    CLIENT,
    DELEGATE,
    KEYS,
    NAMESPACE,
    PROXY,
    RELAY,
    STAND_IN,
    build_delegate_labels,
    read_instruction,
    run_path,
)
from tests.tunnel.peers import read_all

pytestmark = pytest.mark.virtual_time

OTHER_PROXY = "22222222-2222-2222-2222-222222222222"


async def request(tunnels, topic, **fields):
    connection = await tunnels.open("c2", topic, msgspec.msgpack.encode(fields))
    await connection.finish_writing()
    return await read_all(connection)


async def test_an_unrelated_pod_cannot_pass_for_a_stand_in():
    async with run_path() as path:
        real = await path.source.api.get(PODS, "web", namespace=NAMESPACE)
        forged = await path.source.add_pod("forged", CLIENT, {KEYS.stand_in_label: PROXY})
        patch = {"metadata": {"annotations": real.metadata.annotations}}
        await path.source.api.patch(PODS, "forged", patch, namespace="default")
        await asyncio.sleep(1)

        for address, uid in (
            (CLIENT, path.uid),
            (CLIENT, forged.metadata.uid),
            # This pod has taken over the address of a stand-in that the relay still has cached.
            (STAND_IN, forged.metadata.uid),
        ):
            with pytest.raises(Unavailable):
                await path.request(address=address, uid=uid)
            assert "ports" not in await read_instruction(await path.greet(address=address, uid=uid))
        assert path.target.network.dialed == []


@pytest.mark.parametrize(
    "fields",
    [{"port": 22}, {"port": "80"}, {"client": "a,b=c"}, {"client": "::1%a,b=c"}, {"a": "b" * 600}],
    ids=str,
)
async def test_the_relay_resets_a_stand_in_that_names_another_port_or_an_invalid_client(fields):
    async with run_path() as path:
        with pytest.raises(Unavailable):
            await path.request(**fields)
        assert path.target.network.dialed == []


async def test_the_relay_resets_a_client_that_sends_no_greeting():
    async with run_path() as path:
        connection = await path.source.network.add_host(CLIENT).connect(RELAY, STAND_IN_PORT)

        with pytest.raises(Unavailable):
            await asyncio.wait_for(connection.read(), 60)


async def test_a_source_cannot_reach_or_probe_the_pod_of_another_source():
    async with run_path() as path:
        hostile = path.peers.start("c3")

        with pytest.raises(Refused):
            await request(hostile, CONNECT_TOPIC, proxy=PROXY, port=80)
        answer = await request(hostile, CHECK_TOPIC, pods=[{"proxy": PROXY, "ports": [80]}])

        assert msgspec.msgpack.decode(answer) == [NO_DELEGATE]
        await asyncio.sleep(5)
        assert path.target.network.dialed == []


async def test_a_source_reaches_neither_a_node_nor_an_address_of_its_choice_nor_an_ended_pod():
    async with run_path() as path:
        hostile = path.peers.start("c1")
        labels = build_delegate_labels(OTHER_PROXY)
        await path.target.add_pod("on-host", "10.2.9.9", labels, hostNetwork=True)

        await request(hostile, CONNECT_TOPIC, proxy=PROXY, port=80, address="10.2.9.9")
        await path.target.set_address("web", DELEGATE, phase="Succeeded")
        for proxy in OTHER_PROXY, "10.2.9.9", PROXY:
            with pytest.raises(Refused):
                await request(hostile, CONNECT_TOPIC, proxy=proxy, port=80)

        assert path.target.network.dialed == [(DELEGATE, 80)]


async def test_a_source_can_cause_only_a_limited_number_of_test_connections():
    async with run_path() as path:
        hostile = path.peers.start("c1")

        for first in range(1, 1000, MAX_TESTED_PORTS):
            ports = [*range(first, first + MAX_TESTED_PORTS)]
            await request(hostile, CHECK_TOPIC, pods=[{"proxy": PROXY, "ports": ports}])
        for pods in [{"proxy": PROXY, "ports": [0]}], [{"proxy": PROXY}] * 101, "text":
            with pytest.raises(Refused, match="invalid"):
                await request(hostile, CHECK_TOPIC, pods=pods)
        await asyncio.sleep(60)

        assert len(path.target.network.dialed) == MAX_TESTED_PORTS


@pytest.mark.parametrize(
    "answer", [b"", b"\xc1", b"\x92\x00\x00", b"\x91\xa1a", bytes(100_000)], ids=len
)
async def test_an_invalid_answer_of_a_target_makes_only_its_pods_unreachable(answer):
    async def respond(_source, _request):
        near, far = create_connection_pair()
        await far.write(answer)
        await far.finish_writing()
        return near

    async with run_path() as path:
        await path.target.stop_relay()
        path.peers.start("c2").add_handler(CHECK_TOPIC, respond)

        instruction = await read_instruction(await path.greet(), 30)

        assert "the relay of cluster c2 does not respond" in instruction["problem"]


async def test_a_target_cannot_use_this_path_to_connect_to_the_source():
    async with run_path() as path:
        await path.source.add_pod("db", CLIENT, build_delegate_labels(source="c2"))
        payload = msgspec.msgpack.encode({"proxy": PROXY, "port": 80})

        with pytest.raises(Refused):
            await path.peers.start("c2").open("c1", CONNECT_TOPIC, payload)
        assert path.source.network.dialed == []
