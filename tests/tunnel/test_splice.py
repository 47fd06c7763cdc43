"""Tests for how `splice` passes the end of a connection on."""

import asyncio

import pytest

from mcs.errors import Unavailable
from mcs.testing.tcp import create_connection_pair
from mcs.tunnel.splice import GRACE_S, splice
from tests.tunnel.peers import read_all, transfer

pytestmark = pytest.mark.virtual_time


class Spliced:
    """A client and a server whose connections are spliced."""

    def __init__(self, **options):
        self.client, self.near_client = create_connection_pair()
        self.server, self.near_server = create_connection_pair()
        self.sizes = []
        self.task = asyncio.create_task(
            splice(self.near_client, self.near_server, self.sizes.append, **options)
        )


async def test_each_direction_ends_separately_and_is_counted():
    ends = Spliced()
    await transfer(ends.client, ends.server, 300_000)
    await asyncio.sleep(3600)
    await transfer(ends.server, ends.client, 5)

    await ends.task
    assert sum(ends.sizes) == 300_005


async def test_cancelling_resets_both_connections():
    ends = Spliced()
    await asyncio.sleep(1)
    ends.task.cancel()

    for end in ends.client, ends.server:
        with pytest.raises(Unavailable):
            await end.read()


async def test_aborting_a_half_closed_connection_resets_the_idle_other_direction():
    ends = Spliced()
    await transfer(ends.server, ends.client, 5)

    ends.near_server.abort()

    await asyncio.wait_for(ends.task, 2 * GRACE_S)
    with pytest.raises(Unavailable):
        await ends.client.write(b"x")


async def test_an_early_response_reaches_a_client_that_is_still_sending():
    ends = Spliced()
    sending = asyncio.create_task(ends.client.write(bytes(1_000_000)))
    await asyncio.sleep(1)
    await ends.server.write(b"413")
    await ends.server.close()

    assert await read_all(ends.client) == b"413"
    with pytest.raises(Unavailable):
        await sending


async def test_without_half_close_the_first_end_closes_both_connections():
    ends = Spliced(half_close=False)
    await transfer(ends.server, ends.client, 300_000)

    await asyncio.wait_for(ends.task, 0.1)
    assert await ends.server.read() == b""
