"""The readiness of stand-ins during and after an outage of NATS or of a relay."""

import asyncio
import json

import pytest

from mcs.kubernetes.kinds import PODS
from mcs.ports import Patch
from tests.relay.stand_in_paths import NAMESPACE, read_instruction, run_path
from tests.tunnel.peers import restart_nats

pytestmark = pytest.mark.virtual_time


async def mark_stand_in_ready(path):
    patch = {"status": {"conditions": [{"type": "Ready", "status": "True"}]}}
    where = {"namespace": NAMESPACE, "subresource": "status", "type": Patch.STRATEGIC}
    await path.source.api.patch(PODS, "web", patch, **where)
    await asyncio.sleep(0.1)


async def collect_problems(connection, duration_s):
    await asyncio.sleep(duration_s)
    return {json.loads(line)["problem"] for line in (await connection.read()).splitlines()}


async def test_a_stand_in_stays_ready_if_it_switches_replicas_while_nats_restarts():
    async with run_path() as path:
        await mark_stand_in_ready(path)
        await path.request()
        restart_nats(path.peers, 15)

        assert await collect_problems(await path.greet(), 30) == {""}


async def test_a_stand_in_stays_ready_if_it_switches_to_a_replica_without_any_traffic():
    async with run_path() as path:
        await mark_stand_in_ready(path)
        restart_nats(path.peers, 15)

        assert await collect_problems(await path.greet(), 30) == {""}


async def test_a_stand_in_stays_ready_if_it_switches_replicas_at_the_connection_limit():
    async with run_path() as path:
        await mark_stand_in_ready(path)
        await path.target.stop_relay()
        path.target.start_relay(max_connections=0)

        assert await collect_problems(await path.greet(), 30) == {""}


async def test_a_new_stand_in_does_not_become_ready_during_an_outage():
    async with run_path() as path:
        restart_nats(path.peers, 60)

        assert "" not in await collect_problems(await path.greet(), 30)


async def test_a_stand_in_that_switched_replicas_becomes_unready_in_a_long_outage():
    async with run_path() as path:
        await mark_stand_in_ready(path)
        restart_nats(path.peers, 60)

        assert "c2 does not respond" in (await read_instruction(await path.greet(), 25))["problem"]


@pytest.mark.parametrize("outage_s", range(26, 40, 2))
@pytest.mark.parametrize("component", ["NATS", "the target's relay"])
async def test_a_stand_in_is_ready_soon_after_a_long_outage(component, outage_s):
    async with run_path() as path:
        connection = await path.greet()
        await read_instruction(connection)

        if component == "NATS":
            restart_nats(path.peers, outage_s)
        else:
            await path.target.stop_relay()
            asyncio.get_running_loop().call_later(outage_s, path.target.start_relay)

        assert "c2 does not respond" in (await read_instruction(connection, outage_s))["problem"]
        async with asyncio.timeout(2):
            assert (await read_instruction(connection, 1.5))["problem"] == ""
