"""The old logs of tests and benchmarks are logs that mcs itself could have written."""

import time

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.process.clock import SystemClock
from mcs.history import open_history
from mcs.ports import Stream
from mcs.query.history import History
from mcs.query.reader import StateReader
from mcs.testing.event_log import MemoryBroker
from mcs.testing.fork import InlineFork
from mcs.testing.snapshots import MemorySnapshots
from tests.support.aged_log import UIDS, age_log
from tools.aging.history import HistoryWriter, LogAge, write_history_to_nats
from tools.servers.nats import NatsServer


async def test_a_log_of_four_days_is_trimmed_and_passes_verification():
    broker, snapshots = MemoryBroker(SystemClock()), MemorySnapshots()
    age = LogAge(hours=96, heartbeat_s=300, pods_per_hour=2, long_running_pods=2)
    await age_log(broker, snapshots, age=age)
    reader = StateReader(log=broker.connect(), snapshots=snapshots, clock=broker.clock)
    history = History(reader, InlineFork())

    assert broker.streams[Stream.DECISIONS].first > 1
    assert (await history.verify()).is_clean
    assert {pod.name for pod in await history.pods()} == {"service-1", "service-2"}


@pytest.mark.live
async def test_a_history_in_nats_passes_verification(tmp_path):
    async with NatsServer(tmp_path) as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        await write_history_to_nats(log, HistoryWriter(UIDS, LogAge(hours=1), end_s=time.time()))
        await log.close()
        async with open_history(nats=server.url) as history:
            assert (await history.verify()).is_clean
            assert await history.pods() == []
            assert len(await history.pod_history("default/job-1")) == 1
