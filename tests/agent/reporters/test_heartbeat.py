"""The first heartbeat of a cluster tells the scheduler in time that the cluster runs a relay."""

from mcs.ports import Stream
from tests.support.lending_federation import running
from tools.polling import eventually


async def test_a_target_reports_its_relay_before_the_scheduler_can_place_pods_there():
    async with running() as world:

        async def list_frames():
            messages = world.broker.streams[Stream.OBSERVATIONS].messages
            frames = [each.data for each in messages if b'"cluster":"c2"' in each.data]
            return frames if any(b"resync.completed" in each for each in frames) else None

        log = b"".join(await eventually(list_frames))

    assert b'"relay":true' in log.partition(b"resync.completed")[0]
