"""Tests of the firewall that keeps the pods of a conformance run inside their cluster."""

import asyncio
import socket

import pytest

from tools.cluster.machine import Machine
from tools.conformance.clusters import raise_fence

pytestmark = pytest.mark.needs("containerd")


async def can_connect(machine, server):
    host, port = server.getsockname()
    command = (*machine.enter_network, "busybox", "nc", "-w", "10", host, str(port), "-e", "true")
    client = await asyncio.create_subprocess_exec(*command)
    return await client.wait() == 0


async def test_a_fenced_machine_reaches_nats_but_no_other_port_of_the_host():
    async with Machine("fenced") as machine:
        with (
            socket.create_server((machine.host, 0)) as nats,
            socket.create_server((machine.host, 0)) as other,
        ):
            assert await can_connect(machine, other)

            raise_fence(machine, nats.getsockname()[1])

            assert await can_connect(machine, nats)
            assert not await can_connect(machine, other)
