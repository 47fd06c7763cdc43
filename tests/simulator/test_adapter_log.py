"""`AdapterLog` injects faults into single messages between a process and NATS."""

import asyncio
from random import Random

import pytest

from mcs.errors import LogError
from mcs.ports import Stream
from mcs.testing.event_log import MemoryBroker
from mcs.testing.virtual_time import VirtualClock, run_virtually
from simulator.active_faults import ActiveFaults
from simulator.adapter_log import AdapterLog
from simulator.nats.server import MemoryNats
from simulator.process_instance import Network, ProcessInstance
from tests.simulator.process_fixture import TICKS, RecordingObserver

OBS = Stream.OBSERVATIONS


class AdapterFixture:
    def __init__(self):
        self.faults, self.observer = ActiveFaults(), RecordingObserver()
        self.broker = MemoryBroker(VirtualClock())
        self.server = MemoryNats(self.broker)
        self.instance = ProcessInstance("p#1", Network(), Random(3))
        self.log = AdapterLog(self.instance, self.server, self.faults, self.observer, "p")

    @property
    def stored(self):
        return [stored.data for stored in self.broker.streams[OBS].messages]

    def store(self, count):
        for _ in range(count):
            self.broker.store([(TICKS, b"%d" % self.broker.streams[OBS].last)])

    async def read(self, count):
        reader, found = await self.log.read(OBS), []
        while len(found) < count:
            found += [each.data for each in await reader.next()]
        return found


async def echo(_, data):
    return data


def test_messages_arrive_once_and_in_order_without_faults():
    async def main():
        fixture = AdapterFixture()
        for number in range(20):
            assert await fixture.log.append([(TICKS, b"%d" % number)]) == number + 1
        assert await fixture.read(20) == fixture.stored
        assert (await fixture.log.info(OBS)).last == fixture.log.known[OBS] == 20
        found = await fixture.log.get(OBS, 3), await fixture.log.last(OBS, TICKS)
        assert [each.data for each in found] == [b"2", b"19"]
        assert len(fixture.observer.acknowledgements) == 20
        await fixture.log.answer("mcs.ctl.c1.>", echo)
        assert await fixture.log.ask("mcs.ctl.c1.x.resync", b"please") == b"please"
        assert not fixture.faults.counts

    run_virtually(main())


def test_reader_recovers_from_lost_duplicated_and_late_messages():
    async def main():
        fixture = AdapterFixture()
        fixture.store(50)
        fixture.faults.losses["p"] = 40
        reading = asyncio.create_task(fixture.read(100))
        await asyncio.sleep(5)
        fixture.store(50)
        await asyncio.sleep(5)
        fixture.faults.clear()
        assert await reading == fixture.stored
        assert {
            "message lost",
            "message duplicated",
            "message late",
        } <= fixture.faults.counts.keys()

    run_virtually(main())


def test_an_append_that_returns_an_error_is_sometimes_stored_anyway():
    async def main():
        fixture, acknowledged = AdapterFixture(), []
        fixture.faults.appends["p"] = 60
        for number in range(30):
            try:
                await fixture.log.append([(TICKS, b"%d" % number)])
            except LogError:
                continue
            acknowledged.append(b"%d" % number)
        await asyncio.sleep(10)
        assert set(acknowledged) <= set(fixture.stored)
        assert len(acknowledged) < len(fixture.stored) < 30
        assert {"message lost", "append late"} <= fixture.faults.counts.keys()

    run_virtually(main())


@pytest.mark.parametrize("pause", [True, False])
def test_a_paused_or_dead_process_neither_reads_nor_appends(pause):
    async def main():
        fixture = AdapterFixture()
        fixture.store(1)
        assert await fixture.read(1) == [b"0"]
        if pause:
            fixture.instance.pause()
        else:
            fixture.instance.kill()
            fixture.log.disconnect()
        fixture.store(1)
        tasks = [
            asyncio.create_task(each)
            for each in (fixture.read(2), fixture.log.append([(TICKS, b"x")]))
        ]
        await asyncio.sleep(100)
        assert fixture.stored == [b"0", b"1"]
        assert [task.cancelled() for task in tasks] == [not pause, not pause]
        fixture.instance.resume()
        if pause:
            await asyncio.gather(*tasks)
            assert fixture.stored[2:] == [b"x"]

    run_virtually(main())


def test_a_reader_continues_when_its_connection_is_restored():
    async def main():
        fixture = AdapterFixture()
        fixture.log.connection.cut()
        with pytest.raises(LogError):
            await fixture.log.append([(TICKS, b"x")])
        reading = asyncio.create_task(fixture.read(3))
        fixture.store(3)
        await asyncio.sleep(20)
        assert not reading.done()
        fixture.log.connection.mend()
        assert await reading == fixture.stored

    run_virtually(main())
