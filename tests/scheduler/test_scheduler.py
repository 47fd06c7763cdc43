"""The scheduler on the in-memory log: claims, decisions, unanswered appends, lost leadership."""

import msgspec
import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.errors import LogLost
from mcs.events import codec, subjects
from mcs.events.decisions import PodPlaced, Policy, SchedulerClaimed, SchedulerHeartbeat
from mcs.events.event import LogPosition
from mcs.events.frames import ObservationFrame, digest
from mcs.events.observations import Ticked
from mcs.ports import Stream
from mcs.settings import SchedulerSettings
from mcs.testing.event_log import AppendOutcome, MemoryBroker
from tests.log_builder import node, proxy
from tests.support.schedulers import QUICK, Agents, of, running, scheduler
from tools.polling import eventually

# Long enough that a short pause of the machine does not cause a claim.
SLOW = SchedulerSettings(silence_s=1.5, mark_s=0.02, rest_s=0.02, retry_s=0.01)


def tick(broker, decision):
    """Store a clock tick that refers to the given decision."""
    frame = ObservationFrame(cluster="_clock", channel="", events=(Ticked(decision=decision),))
    broker.store([(subjects.TICKS, codec.encode(frame))])


async def test_a_scheduler_becomes_active_on_an_idle_log_and_sends_heartbeats():
    broker = MemoryBroker(SystemClock())
    subject, _ = scheduler(broker)
    async with running(subject):
        await eventually(lambda: len(of(broker, SchedulerHeartbeat)) > 2)

    assert [c.term for c in of(broker, SchedulerClaimed)] == [1]


async def test_an_observed_proxy_is_placed(caplog):
    caplog.set_level("DEBUG", "mcs.scheduler")
    broker = MemoryBroker(SystemClock())
    agents = Agents(broker)
    subject, _ = scheduler(broker)
    async with running(subject):
        await eventually(lambda: subject.active)
        agents.join("c1", node())
        agents.proxies("c1", proxy())
        await eventually(lambda: of(broker, PodPlaced))

    assert [(p.name, p.target) for p in of(broker, PodPlaced)] == [("pod-u1", "c1")]
    assert "decided: pod.placed source=c1 namespace=default name=pod-u1 target=c1" in caplog.text


async def test_decisions_that_do_not_fit_into_one_cycle_follow_immediately_in_the_next():
    broker = MemoryBroker(SystemClock())
    patient = SchedulerSettings(
        silence_s=0.05, mark_s=600, retry_s=0.01, policy=Policy(cycle_bytes=2000)
    )
    subject, _ = scheduler(broker, settings=patient)
    world = Agents(broker)
    world.join("c1", node(cpu=9000))
    world.proxies("c1", *[proxy(f"u{number}") for number in range(20)])
    async with running(subject):
        await eventually(lambda: len(of(broker, PodPlaced)) == 20)
    cycles = len(broker.streams[Stream.DECISIONS].messages)
    assert cycles > 3
    assert not of(broker, SchedulerHeartbeat)


async def test_a_standby_takes_over_when_the_active_scheduler_disconnects():
    broker = MemoryBroker(SystemClock())
    agents = Agents(broker)
    first, connection = scheduler(broker, "s1")
    second, _ = scheduler(broker, "s2", SLOW)
    async with running(first, second):
        await eventually(lambda: first.active)
        agents.join("c1", node())
        agents.proxies("c1", proxy("u1"))
        await eventually(lambda: of(broker, PodPlaced))
        assert not second.active

        connection.cut()
        await eventually(lambda: second.active)
        agents.proxies("c1", proxy("u2"))
        await eventually(lambda: len(of(broker, PodPlaced)) == 2)
        connection.mend()
        await eventually(lambda: not first.active)

    assert [c.term for c in of(broker, SchedulerClaimed)][:2] == [1, 2]
    placements = [p.placement for p in of(broker, PodPlaced)]
    assert sorted(placements) == ["u1.1", "u2.1"], "I1"


async def test_a_scheduler_that_loses_leadership_drops_its_caches():
    broker = MemoryBroker(SystemClock())
    agents = Agents(broker)
    first, connection = scheduler(broker)
    async with running(first):
        await eventually(lambda: first.active)
        agents.join("c1", node())
        agents.proxies("c1", proxy("u1"))
        await eventually(lambda: of(broker, PodPlaced))
        led = first.state
        assert led.inventory.cache is not None
        connection.cut()
        second, _ = scheduler(broker, "s2")
        async with running(second):
            await eventually(lambda: second.active)
            connection.mend()
            await eventually(lambda: first.state is not led)

    assert led.inventory.cache is None


@pytest.mark.parametrize(
    "fate", [AppendOutcome.LOST, AppendOutcome.ANSWER_LOST, AppendOutcome.UNSENT]
)
async def test_the_scheduler_places_a_pod_only_once_if_its_append_gets_no_response(fate):
    broker = MemoryBroker(SystemClock())
    agents = Agents(broker)
    subject, connection = scheduler(broker)
    async with running(subject):
        await eventually(lambda: subject.active)
        agents.join("c1", node())
        fates = [fate, fate]
        connection.fate = lambda _: fates.pop() if fates else AppendOutcome.DELIVERED
        agents.proxies("c1", proxy("u1"))
        await eventually(lambda: of(broker, PodPlaced))
        agents.proxies("c1", proxy("u2"))
        await eventually(lambda: len(of(broker, PodPlaced)) == 2)

    assert [p.placement for p in of(broker, PodPlaced)] == ["u1.1", "u2.1"], "I6"
    assert len(of(broker, SchedulerClaimed)) == 1


@pytest.mark.parametrize("stream", list(Stream))
async def test_the_active_scheduler_detects_that_the_log_was_damaged_during_a_nats_outage(
    stream, caplog
):
    broker = MemoryBroker(SystemClock())
    subject, connection = scheduler(broker)
    decisions = broker.streams[Stream.DECISIONS]
    async with running(subject) as (task,):
        await eventually(lambda: subject.active and len(of(broker, SchedulerHeartbeat)) > 2)
        connection.cut()
        end = decisions.last
        broker.damage(stream, 1)
        await eventually(lambda: "append after" in caplog.text)
        connection.mend()
        await eventually(task.done)
        with pytest.raises(LogLost, match=str(stream)):
            await task
    assert decisions.last == end


@pytest.mark.parametrize("stream", list(Stream))
async def test_after_a_reconnect_nothing_is_appended_until_the_log_is_checked(stream):
    """This holds even if NATS came back so quickly that no request failed.

    Anything appended to a damaged log would be missing from the backup that replaces it.
    """
    broker = MemoryBroker(SystemClock())
    subject, connection = scheduler(broker)
    async with running(subject) as (task,):
        await eventually(lambda: subject.active and len(of(broker, SchedulerHeartbeat)) > 2)
        connection.cut()
        broker.damage(stream, 1)
        connection.mend()
        ends = [each.last for each in broker.streams.values()]
        await eventually(task.done)
        with pytest.raises(LogLost, match=str(stream)):
            await task
    assert [each.last for each in broker.streams.values()] == ends


async def ticking_unread(subject, connection):
    """Stall the scheduler's readers while it keeps ticking, and return the last sequence read."""
    observations = connection.broker.streams[Stream.OBSERVATIONS]
    await eventually(lambda: subject.active and observations.last > 2)
    for reader in connection.readers:
        reader.connected = False
    read = observations.last
    await eventually(lambda: subject.state.observed.sequence == read < observations.last - 2)
    return read


async def test_the_scheduler_detects_the_loss_of_a_clock_tick_that_it_has_not_read_back_yet():
    broker = MemoryBroker(SystemClock())
    subject, connection = scheduler(broker)
    observations = broker.streams[Stream.OBSERVATIONS]
    async with running(subject) as (task,):
        read = await ticking_unread(subject, connection)
        connection.cut()
        broker.lose_tail(Stream.OBSERVATIONS, read)
        connection.mend()
        await eventually(task.done)
        with pytest.raises(LogLost, match=f"OBSERVATIONS ends at message {read}, but"):
            await task
    assert observations.last == read


async def test_the_scheduler_detects_that_another_message_replaced_its_clock_tick_in_the_log():
    """Between two checks, the log may have grown to its old length."""
    broker = MemoryBroker(SystemClock())
    subject, connection = scheduler(broker)
    observations = broker.streams[Stream.OBSERVATIONS]
    async with running(subject) as (task,):
        read = await ticking_unread(subject, connection)
        end = observations.last
        connection.cut()
        others = [("mcs.obs.c1.cluster", b"another")] * (end - read + 1)
        broker.rewrite_tail(Stream.OBSERVATIONS, read, others)
        connection.mend()
        await eventually(task.done)
        with pytest.raises(
            LogLost, match=r"OBSERVATIONS \d+ differs from the message that was seen"
        ):
            await task


async def test_the_schedulers_periodic_check_detects_a_damaged_log_even_if_no_append_fails():
    broker = MemoryBroker(SystemClock())
    often = msgspec.structs.replace(QUICK, compare_s=0.1)
    subject, _ = scheduler(broker, settings=often)
    async with running(subject) as (task,):
        await eventually(lambda: subject.active and len(of(broker, SchedulerHeartbeat)) > 2)
        broker.damage(Stream.DECISIONS, 1)
        await eventually(task.done)
        with pytest.raises(LogLost, match="DECISIONS has sequences 1 to"):
            await task


async def test_a_standby_does_not_take_over_after_the_log_lost_observations():
    broker = MemoryBroker(SystemClock())
    agents = Agents(broker)
    first, _ = scheduler(broker, "s1")
    second, connection = scheduler(broker, "s2", SLOW)
    decisions, observations = (broker.streams[each] for each in reversed(Stream))
    async with running(second) as (task,):
        async with running(first):
            await eventually(lambda: first.active)
            agents.join("c1", node())
            await eventually(lambda: second.state.observed.sequence > 2)
        connection.cut()
        end, folded = decisions.last, second.state.observed.sequence
        tail = [(each.subject, each.data) for each in observations.messages[folded - 2 :]]
        # The log lost its end, and has grown to its old length.
        broker.rewrite_tail(Stream.OBSERVATIONS, folded - 2, [*tail[1:], *tail])
        connection.mend()
        await eventually(task.done)
        with pytest.raises(LogLost, match=r"OBSERVATIONS \d+ differs from"):
            await task
    assert decisions.last == end


async def test_a_scheduler_does_not_become_active_after_the_log_lost_decisions():
    broker = MemoryBroker(SystemClock())
    agents = Agents(broker)
    subject, _ = scheduler(broker)
    decisions = broker.streams[Stream.DECISIONS]
    async with running(subject):
        await eventually(lambda: subject.active)
        agents.join("c1", node())
        agents.proxies("c1", proxy("u1"))
        await eventually(lambda: of(broker, PodPlaced))
        last = decisions.messages[-1]
        known = LogPosition(sequence=last.sequence, digest=digest(last.subject, last.data))
    tick(broker, known)
    broker.lose_tail(Stream.DECISIONS, known.sequence - 1)

    # Every scheduler that starts must detect the loss.
    for name in "s2", "s3":
        again, _ = scheduler(broker, name)
        async with running(again) as (task,):
            await eventually(task.done)
            with pytest.raises(
                LogLost, match=f"a scheduler had appended decision {known.sequence} "
            ):
                await task
    assert decisions.last == known.sequence - 1


async def test_a_decision_based_on_missing_observations_stops_the_scheduler():
    broker = MemoryBroker(SystemClock())
    agents = Agents(broker)
    subject, _ = scheduler(broker)
    async with running(subject):
        await eventually(lambda: subject.active)
        agents.join("c1", node())
        agents.proxies("c1", proxy())
        await eventually(lambda: of(broker, PodPlaced))
    broker.lose_tail(Stream.OBSERVATIONS, 1)
    again, _ = scheduler(broker, "s2")

    with pytest.raises(LogLost, match="OBSERVATIONS ends at message 1, but"):
        await again.run()
