"""Tests that readers avoid new replicas that are still catching up, and report no loss."""

import asyncio

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.jetstream_api import fetch_stream_info
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.process.clock import SystemClock
from mcs.errors import Unavailable
from mcs.events.frames import digest
from mcs.log.checked_log import IntegrityCheckedLog, StreamFingerprint
from mcs.ports import Stream
from tools.polling import retry
from tools.servers.nats_cluster import NatsCluster

pytestmark = pytest.mark.live

OBS = Stream.OBSERVATIONS
# Slow down the catch-up, as a large log would.
SLOW = {"jetstream": {"max_outstanding_catchup": 1}}
COUNT = 60_000


async def fill(log):
    for number in range(COUNT):
        await log.connection.publish(f"mcs.obs.c{number % 3}.pod", b"x")
        if number % 1000 == 999:
            await log.connection.flush()
    known = await log.append([("mcs.obs.c1.pod", b"known")])
    # With a later message on the subject, members need a consumer to find the first one.
    await log.append([("mcs.obs.c1.pod", b"later")])
    return known


async def test_scaling_a_stream_from_one_replica_to_three_is_not_reported_as_data_loss(tmp_path):
    async with NatsCluster(tmp_path, configuration=SLOW) as cluster:
        log = await connect(cluster.url)
        await retry(lambda: create_or_validate_streams(log), ignoring=(Unavailable,))
        known = await log.get(OBS, await fill(log))
        identity = (await log.info(OBS)).identity
        await retry(
            lambda: create_or_validate_streams(log, replicas=3, change=True),
            ignoring=(Unavailable,),
        )
        incomplete = 0
        for number in range(12):
            copies = (
                await retry(lambda: fetch_stream_info(log.connection, OBS), ignoring=(Unavailable,))
            ).cluster.replicas
            incomplete += not all(each.current for each in copies)
            subject = known.subject if number % 2 else ""
            mark = digest(known.subject, known.data)
            before = StreamFingerprint(identity, known.sequence, mark, known.time_ns, known.subject)
            agent = IntegrityCheckedLog(
                log, SystemClock(), reset="", partial=True, known={OBS: before}
            )
            # The check must never raise LogLost.
            await retry(agent.check_integrity, ignoring=(Unavailable,))
            reader = await log.read(OBS, after=known.sequence - 1, subject=subject)
            async with asyncio.timeout(30):
                assert await reader.next(limit=1) == [known]
            await reader.close()
        assert incomplete, "the copies were complete before the first reader began"
        await log.close()
