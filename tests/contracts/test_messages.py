"""The contract of the published messages of `MessageBus`, in memory and on NATS."""

import pytest

from mcs.errors import TooLarge
from tools.polling import eventually


async def test_every_subscriber_receives_the_matching_messages_in_order(world):
    async with world:
        sender, first, second = [await world.connect() for _ in range(3)]
        one, other = [], []
        unsubscribe = await first.subscribe("mcs.ctl.c1.*.t", lambda *message: one.append(message))
        await second.subscribe("mcs.ctl.c1.*.t", lambda *message: other.append(message))
        messages = [("mcs.ctl.c1.c2.t", b"%d" % number) for number in range(100)]

        await sender.publish("mcs.ctl.c3.c2.t", b"for another cluster")
        for message in messages:
            await sender.publish(*message)
        await eventually(lambda: len(one) >= 100)
        await unsubscribe()
        await sender.publish(*messages[0])
        await eventually(lambda: len(other) >= 101)

        assert (one, other) == (messages, [*messages, messages[0]])


async def test_publishing_an_oversized_message_fails(world):
    async with world:
        with pytest.raises(TooLarge):
            await (await world.connect()).publish("mcs.ctl.c1.c2.t", bytes(2 * 1024 * 1024))
