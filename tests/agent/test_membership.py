"""Joins, successors and name conflicts on the in-memory log."""

import asyncio

import pytest

from mcs.agent.membership import (
    end_epoch_on_cluster_removal,
    fetch_cluster_uid,
    join_federation,
    leave_federation,
    watch_for_newer_agent,
)
from mcs.agent.observer.publisher import ObservationPublisher
from mcs.errors import BadSettings, LeadershipLost
from mcs.events import codec, subjects
from mcs.events.decisions import ClusterRemoved, SchedulerHeartbeat
from mcs.events.frames import ObservationFrame, digest
from mcs.events.observations import ClusterHeartbeat, ClusterJoined, ClusterLeft
from mcs.log.cluster_status import ClusterStatus
from mcs.ports import Stream
from mcs.runtime.control.resyncs import serve_resync_requests
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.event_log import AppendOutcome
from tests.support.clocks import LeapingClock, turns
from tests.support.members import Log

SUBJECT = "mcs.obs.c1.cluster"


class Bench(Log):
    def __init__(self):
        super().__init__()
        self.leaping = LeapingClock()
        self.connection = self.broker.connect()

    async def join(self, id="one", uid="home"):
        event = ClusterJoined(id=id, uid=uid)
        return await join_federation(self.connection, self.leaping, "c1", event)

    @property
    def observations(self):
        return self.broker.streams[Stream.OBSERVATIONS].messages

    def store_join(self, **fields):
        frame = ObservationFrame(cluster="c1", channel="cluster", events=(ClusterJoined(**fields),))
        return self.broker.store([(SUBJECT, codec.encode(frame))])

    def watch(self, epoch):
        return asyncio.create_task(watch_for_newer_agent(self.connection, "c1", epoch))

    def watch_removal(self, epoch):
        cluster_status = ClusterStatus(self.connection)
        end_epoch_on_cluster_removal(cluster_status, "c1", epoch)
        return asyncio.create_task(cluster_status.run())


async def stopped(task):
    assert not task.done()
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


async def test_the_epoch_number_is_the_sequence_of_the_join_event():
    bench = Bench()
    bench.observe("c2", "capacity")
    epoch = await bench.join()

    assert epoch.number == 2
    stored = bench.observations[1]
    frame, _ = codec.decode_observation(stored.subject, stored.data)
    assert (frame.number, frame.epoch, stored.subject) == (0, 0, SUBJECT)
    assert epoch.digest == digest(stored.subject, stored.data)


async def test_if_a_join_is_stored_twice_the_epoch_number_is_the_sequence_of_the_first_message():
    bench = Bench()
    bench.observe("c2", "capacity")
    fates = [
        AppendOutcome.ANSWER_LOST,
        AppendOutcome.LOST,
        AppendOutcome.ANSWER_LOST,
        AppendOutcome.DELIVERED,
    ]
    bench.connection.fate = lambda _: fates.pop(0)
    epoch = await bench.join()

    assert epoch.number == 2
    assert len(bench.observations) == 4
    assert len({message.data for message in bench.observations[1:]}) == 1


async def test_an_agent_resends_its_join_event_until_the_event_is_stored():
    bench = Bench()
    fates = [AppendOutcome.LOST, AppendOutcome.UNSENT, AppendOutcome.DELIVERED]
    bench.connection.fate = lambda _: fates.pop(0)
    bench.store_join(id="other", uid="home")
    epoch = await bench.join()

    assert epoch.number == 2


async def test_a_join_waits_during_an_outage_of_the_log():
    bench = Bench()
    bench.connection.cut()
    joining = asyncio.create_task(bench.join())
    await turns()
    assert not joining.done()

    bench.connection.mend()
    assert (await joining).number == 1


async def test_an_agent_loses_leadership_when_a_newer_agent_of_its_cluster_joins():
    bench = Bench()
    epoch = await bench.join()
    watching = bench.watch(epoch)
    await turns()
    bench.store_join(id="two", uid="home")

    with pytest.raises(LeadershipLost, match="newer agent"):
        await watching


async def test_older_joins_and_retries_of_the_agents_own_join_do_not_end_leadership():
    bench = Bench()
    bench.store_join(id="before", uid="home")
    epoch = await bench.join()
    bench.store_join(id="one", uid="home")  # our own retry, stored late
    watching = bench.watch(epoch)
    await turns()

    await stopped(watching)


async def test_an_agent_stays_leader_when_a_different_cluster_tries_to_join_under_the_same_name(
    caplog,
):
    bench = Bench()
    epoch = await bench.join()
    bench.store_join(id="two", uid="elsewhere")
    watching = bench.watch(epoch)
    await turns()

    await stopped(watching)
    assert "another cluster (uid elsewhere)" in caplog.text


async def test_an_agent_with_a_wrong_kubeconfig_cannot_join():
    bench = Bench()
    first = await bench.join(uid="home")
    with pytest.raises(BadSettings, match="Check the kubeconfig"):
        await bench.join(id="two", uid="elsewhere")
    bench.observe("c1", "cluster", ClusterHeartbeat(), epoch=first.number)
    with pytest.raises(BadSettings, match="Check the kubeconfig"):
        await bench.join(id="two", uid="elsewhere")

    assert len(bench.observations) == 2


async def test_a_cluster_name_can_be_reused_after_its_cluster_was_removed():
    bench = Bench()
    first = await bench.join(uid="home")
    bench.decide(SchedulerHeartbeat())
    bench.decide(ClusterRemoved(cluster="c2"), based_on=first.number)
    bench.broker.store([(subjects.GLOBAL_DECISIONS, b"garbage")])
    with pytest.raises(BadSettings):
        await bench.join(id="two", uid="elsewhere")

    bench.decide(ClusterRemoved(cluster="c1"), based_on=first.number)
    assert (await bench.join(id="two", uid="elsewhere")).number == 2


async def test_a_cluster_that_rejoined_after_its_removal_keeps_its_name():
    bench = Bench()
    bench.decide(ClusterRemoved(cluster="c1"), based_on=0)
    await bench.join(uid="home")
    with pytest.raises(BadSettings):
        await bench.join(id="two", uid="elsewhere")


async def test_a_cluster_name_can_be_reused_once_the_previous_join_was_trimmed_from_the_log():
    bench = Bench()
    first = await bench.join(uid="home")
    bench.observe("c1", "cluster", ClusterHeartbeat(), epoch=first.number)
    bench.broker.trim(Stream.OBSERVATIONS, 2)

    assert (await bench.join(id="two", uid="elsewhere")).number == 3


async def test_the_agent_of_a_removed_cluster_loses_leadership_and_may_join_again():
    bench = Bench()
    epoch = await bench.join()
    watching = bench.watch_removal(epoch)
    await turns()
    bench.decide(ClusterRemoved(cluster="c1"), based_on=epoch.number)
    with pytest.raises(LeadershipLost, match="removed"):
        await watching

    again = await bench.join(id="two")
    watching = bench.watch_removal(again)
    await turns()
    await stopped(watching)


async def test_an_agent_ignores_a_cluster_removal_decided_before_the_scheduler_read_its_join():
    bench = Bench()
    epoch = await bench.join()
    bench.decide(ClusterRemoved(cluster="c1"), based_on=epoch.number - 1)
    bench.decide(ClusterRemoved(cluster="c2"), based_on=epoch.number)
    watching = bench.watch_removal(epoch)
    await turns()

    await stopped(watching)


async def test_an_agent_publishes_its_leave_event_after_all_its_other_events():
    bench = Bench()
    epoch = await bench.join()
    append = bench.connection.append
    publisher = ObservationPublisher(append, bench.leaping, "c1", epoch.number, joined=epoch.digest)
    publishing = asyncio.create_task(publisher.run())
    publisher.offer("cluster", ClusterHeartbeat())
    await leave_federation(publisher, "stopped")
    await stopped(publishing)

    events = bench.published("c1", "cluster")
    assert events[1:] == [ClusterHeartbeat(), ClusterLeft(reason="stopped")]


async def test_an_agent_passes_resync_requests_to_its_observer_and_replies_with_the_result():
    bench = Bench()
    asked = []

    def ask(channel):
        asked.append(channel)
        return channel != "capacity"

    answering = asyncio.create_task(serve_resync_requests(bench.connection, "c1", ask))
    await turns()
    asker = bench.broker.connect()
    subject = subjects.build_request_subject("c1", "_scheduler", "resync")

    assert await asker.ask(subject) == b"accepted"
    assert await asker.ask(subject, b"capacity") == b"later"
    assert await asker.ask(subject, b"\xff") == b"accepted"
    assert asked == ["", "capacity", "�"]
    await stopped(answering)


async def test_a_cluster_is_identified_by_the_uid_of_kube_system():
    clock = LeapingClock()
    first = await fetch_cluster_uid(MemoryCluster("c1", clock))
    second = await fetch_cluster_uid(MemoryCluster("c2", clock))

    assert first
    assert first != second
