"""Tests for the lifecycle of an agent: standby, leadership, shutdown and restart."""

import asyncio
import itertools

import msgspec
import pytest

from mcs.agent.agent import Agent
from mcs.agent.controllers import CONTROLLERS
from mcs.agent.membership import fetch_cluster_uid
from mcs.errors import BadSettings, LeadershipLost, LogLost, Unreachable
from mcs.events import codec, subjects
from mcs.events.decisions import ClusterRemoved, SchedulerHeartbeat
from mcs.events.event import LogPosition
from mcs.events.frames import ObservationFrame, digest
from mcs.events.observations import (
    ClusterHeartbeat,
    ClusterJoined,
    ClusterLeft,
    DelegateGone,
    DelegateObserved,
    ResyncStarted,
    Ticked,
)
from mcs.kubernetes.kinds import LEASES, NAMESPACES, NODES, PODS
from mcs.log.checked_log import RECHECK_DELAY_S
from mcs.ports import Stream
from mcs.settings import SOURCE, TARGET, AgentSettings, LeaseSettings
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.sealing import PlainSealing
from tests.decisions.placements import placed
from tests.support.clocks import HandClock, turns
from tests.support.members import BOUND_S, KEYS, USER_POD, Log, webhook
from tools.polling import eventually

SETTINGS = AgentSettings(cluster="c1", lease=LeaseSettings(namespace="default"))


class World(Log):
    """Cluster c1, the log, and running agents."""

    def __init__(self):
        super().__init__()
        self.hand = HandClock()
        self.cluster = MemoryCluster("c1", self.hand)
        self.ids = itertools.count(1)
        self.runs = {}

    def agent(self, **options):
        settings = options.pop("settings", SETTINGS)
        connection = self.broker.connect()
        agent = Agent(
            settings,
            cluster=options.pop("cluster", self.cluster),
            log=connection,
            requests=connection,
            sealing=PlainSealing(settings.cluster),
            clock=self.hand,
            draw_id=lambda: f"id-{next(self.ids)}",
            **options,
        )
        agent.connection = connection
        self.runs[agent] = asyncio.create_task(agent.run())
        return agent

    async def leading(self, agent):
        """Wait until the agent's first resync is complete, and return its context."""

        def is_leading():
            if agent.context is not None and agent.context.observer.complete.is_set():
                return True
            if self.runs[agent].done():
                self.runs[agent].result()
            return False

        await eventually(is_leading)
        return agent.context

    async def crash(self, agent):
        """Kill the agent, so that it publishes nothing more and does not release the Lease."""
        self.runs[agent].cancel()
        await asyncio.gather(self.runs.pop(agent), return_exceptions=True)

    async def __aenter__(self):
        return self

    async def __aexit__(self, *_):
        for agent in list(self.runs):
            await self.crash(agent)

    def cluster_events(self, kind):
        return [event for event in self.published("c1", "cluster") if isinstance(event, kind)]

    async def beats(self, count=1):
        """Advance the clock by `count` heartbeats."""
        for _ in range(count):
            await self.hand.advance(SETTINGS.heartbeat_s)


async def failure(task):
    """Wait for a task to fail, and return its first exception."""
    await asyncio.wait({task}, timeout=BOUND_S)
    error = task.exception()
    while isinstance(error, BaseExceptionGroup):
        error = error.exceptions[0]
    return error


async def test_an_agent_joins_observes_and_sends_heartbeats():
    async with World() as world:
        node = {"metadata": {"name": "n1"}, "status": {"allocatable": {"cpu": "2"}}}
        await world.cluster.create(NODES, node)
        world.decide(SchedulerHeartbeat())
        agent = world.agent()
        member = await world.leading(agent)
        world.decide(SchedulerHeartbeat())
        await world.beats()

    (join,) = world.cluster_events(ClusterJoined)
    assert join.uid == await fetch_cluster_uid(world.cluster)
    assert join.kubernetes == "v1.36.3"
    assert member.publisher.epoch == 1
    beat = world.cluster_events(ClusterHeartbeat)[-1]
    decision = world.broker.streams[Stream.DECISIONS].messages[1]
    assert beat.allocatable == {"cpu": 2000}
    assert beat.kubernetes == "v1.36.3"
    assert set(beat.resyncs) == {"capacity", "proxy"}
    assert beat.decision == LogPosition(sequence=2, digest=digest(decision.subject, decision.data))


async def test_the_first_frame_after_the_join_contains_the_digest_of_the_join_frame():
    async with World() as world:
        await world.leading(world.agent())
        await world.beats(2)

    stored = [
        message
        for message in world.broker.streams[Stream.OBSERVATIONS].messages
        if message.subject == "mcs.obs.c1.cluster"
    ]
    frames = [codec.decode_observation(message.subject, message.data)[0] for message in stored]
    assert [frame.number for frame in frames] == list(range(len(frames)))
    assert len(frames) > 2
    for before, after in itertools.pairwise(zip(stored, frames, strict=True)):
        assert after[1].previous == digest(before[0].subject, before[0].data)


async def test_the_first_heartbeat_waits_a_limited_time_for_the_informers_to_sync():
    async with World() as world:
        slow = asyncio.Event()

        async def hold_lists(request):
            if request.verb == "list" and request.kind is PODS:
                await slow.wait()

        world.cluster.before = hold_lists
        agent = world.agent()
        await eventually(lambda: agent.context)
        await world.beats()
        assert world.cluster_events(ClusterHeartbeat) == []

        await world.beats(2)
        assert len(world.cluster_events(ClusterHeartbeat)) >= 1
        slow.set()


async def test_an_agent_runs_the_controllers_for_its_roles_only_while_it_is_the_leader():
    async with World() as world:
        ran = []

        def service(name):
            async def run(member):
                await member.cluster.patch(NAMESPACES, "default", {})  # only a leader can
                ran.append((name, member.name))
                await asyncio.Event().wait()

            return run

        async def webhook():
            ran.append("webhook")
            await asyncio.Event().wait()

        settings = msgspec.structs.replace(SETTINGS, roles=(SOURCE,))
        services = [(SOURCE, service("feedback")), (TARGET, service("executor"))]
        first = world.agent()
        await world.leading(first)
        second = world.agent(settings=settings, controllers=services, always=[webhook])
        await turns()
        assert ran == ["webhook"]
        assert second.context is None

        await world.crash(first)
        await world.hand.advance(20)
        await world.leading(second)
        assert ran == ["webhook", ("feedback", "c1")]
        assert world.cluster_events(ClusterJoined)[-1].roles == (SOURCE,)


async def test_a_standby_agent_neither_joins_nor_publishes_observations():
    async with World() as world:
        first = world.agent()
        await world.leading(first)
        second = world.agent()
        await world.beats(10)

        assert second.context is None
        assert len(world.cluster_events(ClusterJoined)) == 1


async def test_a_stopped_agent_publishes_a_leave_event_and_another_agent_takes_over_at_once():
    async with World() as world:
        first = world.agent()
        await world.leading(first)
        first.stop()
        await world.runs[first]
        assert world.cluster_events(ClusterLeft) == [ClusterLeft(reason="stopped")]

        await world.leading(world.agent())


async def test_a_stopped_agent_saves_the_log_position_of_its_last_event():
    async with World() as world:
        first = world.agent()
        await world.leading(first)
        first.stop()
        await world.runs[first]
        end = world.broker.streams[Stream.OBSERVATIONS].last
        world.broker.lose_tail(Stream.OBSERVATIONS, end - 1)

        second = world.agent()
        await world.hand.advance(RECHECK_DELAY_S)
        with pytest.raises(ExceptionGroup) as error:
            await world.runs[second]
        assert error.group_contains(LogLost, match=f"but message {end} was seen earlier")


@pytest.mark.parametrize("stream", list(Stream))
async def test_an_agent_that_detects_lost_messages_saves_its_log_position(stream):
    """Only this agent has seen the lost message, and the log regrows to its old length."""
    async with World() as world:
        first = world.agent()
        member = await world.leading(first)
        world.decide(SchedulerHeartbeat())
        await member.publisher.publish("cluster", Ticked())
        await turns()
        end = world.broker.streams[stream].last
        world.broker.lose_tail(stream, end - 1)
        await world.hand.advance(SETTINGS.heartbeat_s + 1)
        with pytest.raises(ExceptionGroup) as error:
            await world.runs[first]
        assert error.group_contains(LogLost)
        for _ in range(3):
            world.broker.store([(f"mcs.{stream[:3].lower()}._", b"another")])

        second = world.agent()
        await world.hand.advance(
            SETTINGS.lease.duration_s + SETTINGS.lease.retry_s + RECHECK_DELAY_S
        )
        with pytest.raises(ExceptionGroup) as error:
            async with asyncio.timeout(BOUND_S):
                await world.runs[second]
        assert error.group_contains(LogLost, match=f"{end} differs from the message")


async def test_a_new_agent_detects_that_the_log_lost_a_message_that_its_predecessor_had_read():
    async def service(member):
        reader = await member.log.read(Stream.DECISIONS, subject="mcs.dec.*.c1")
        while True:
            await reader.next()

    async with World() as world:
        first = world.agent(controllers=[(SOURCE, service)])
        await world.leading(first)
        end = world.decide(SchedulerHeartbeat(), target="c2", source="c1")
        await turns()
        world.broker.lose_tail(Stream.DECISIONS, end - 1)
        await world.hand.advance(SETTINGS.heartbeat_s + 1)
        assert isinstance(await failure(world.runs[first]), LogLost)
        for _ in range(3):
            world.broker.store([("mcs.dec._", b"another")])

        second = world.agent()
        await world.hand.advance(
            SETTINGS.lease.duration_s + SETTINGS.lease.retry_s + RECHECK_DELAY_S
        )
        error = await failure(world.runs[second])
        assert f"DECISIONS {end} differs from the message" in str(error)


@pytest.mark.parametrize("stream", list(Stream))
async def test_an_agent_appends_nothing_to_a_damaged_log(stream):
    async with World() as world:
        for _ in range(3):
            world.decide(SchedulerHeartbeat())
        agent = world.agent()
        member = await world.leading(agent)
        await world.beats()
        agent.connection.cut()
        world.broker.damage(stream, 2)
        agent.connection.mend()
        end = world.broker.streams[Stream.OBSERVATIONS].last
        member.publisher.offer("cluster", Ticked())
        await world.hand.advance(RECHECK_DELAY_S)

        error = await failure(world.runs[agent])
        assert isinstance(error, LogLost)
        assert world.broker.streams[Stream.OBSERVATIONS].last == end


async def test_the_lease_stores_a_log_position_that_is_at_or_after_the_agents_join_event():
    async with World() as world:
        agent = world.agent()
        member = await world.leading(agent)
        await world.hand.advance(SETTINGS.lease.retry_s)

        lease = await world.cluster.get(LEASES, SETTINGS.lease.name, namespace="default")
        known = msgspec.json.decode(lease.metadata.annotations[KEYS.key("logs")])
        assert known[Stream.OBSERVATIONS]["position"] >= member.publisher.epoch


async def test_a_standby_can_be_stopped():
    async with World() as world:
        await world.leading(world.agent())
        second = world.agent()
        await turns()
        second.stop()
        await asyncio.wait_for(world.runs[second], 1)


async def test_an_agent_that_waits_for_the_log_can_be_stopped():
    async with World() as world:
        agent = world.agent()
        agent.connection.cut()
        await turns()
        agent.stop()
        await asyncio.wait_for(world.runs[agent], 1)


async def test_an_agent_that_lost_its_lease_leads_again_in_a_new_epoch():
    async with World() as world:
        agent = world.agent()
        first = await world.leading(agent)
        world.cluster.stop()
        await world.hand.advance(13)
        with pytest.raises(LeadershipLost):
            await first.cluster.delete(NODES, "n1")
        assert agent.context is None

        world.cluster.start()
        await world.hand.advance(20)
        second = await world.leading(agent)
        assert second.publisher.epoch > first.publisher.epoch


async def test_controllers_cannot_write_to_the_api_server_after_their_agent_loses_the_lease(caplog):
    async with World() as world:
        written_s = []

        async def careless(member):
            while True:
                async with asyncio.TaskGroup() as tasks:
                    for name in ("default", "kube-system"):
                        tasks.create_task(member.cluster.patch(NAMESPACES, name, {}))
                written_s.append(world.hand.monotonic())
                await world.hand.sleep(1)

        agent = world.agent(controllers=[(SOURCE, careless)])
        await world.leading(agent)
        world.cluster.before = _hold_renewals
        await world.hand.advance(2 * SETTINGS.lease.renew_s)

        assert written_s == list(range(int(SETTINGS.lease.renew_s)))
        assert agent.context is None
        assert caplog.text.count("is no longer the leader") == 1


async def test_decisions_after_the_lease_is_lost_are_not_carried_out():
    async with World() as world:
        agent = world.agent(controllers=CONTROLLERS)
        await world.leading(agent)
        world.cluster.mutators = [webhook]
        manifest = USER_POD | {
            "metadata": USER_POD["metadata"] | {"annotations": {KEYS.elect_annotation: ""}}
        }
        pod = await world.cluster.create(PODS, manifest, namespace="default")
        world.cluster.before = _hold_renewals
        await world.hand.advance(SETTINGS.lease.renew_s)
        writes = []

        async def record(request):
            if request.verb not in {"get", "list", "watch"}:
                writes.append(request)

        world.cluster.after = record
        uid = pod.metadata.uid
        event = msgspec.structs.replace(placed(), uid=uid, placement=f"{uid}.1")
        world.decide(event, target="c2", source="c1")
        await world.hand.advance(SETTINGS.lease.renew_s)

        assert writes == []


async def _hold_renewals(request):
    if request.name == SETTINGS.lease.name:
        await asyncio.Event().wait()


async def test_an_agent_ends_its_epoch_when_a_newer_agent_of_its_cluster_joins():
    async with World() as world:
        agent = world.agent()
        member = await world.leading(agent)
        uid = await fetch_cluster_uid(world.cluster)
        join = ClusterJoined(id="successor", uid=uid)
        frame = ObservationFrame(cluster="c1", channel="cluster", events=(join,))
        world.broker.store([("mcs.obs.c1.cluster", codec.encode(frame))])
        await eventually(lambda: agent.context is not member)


async def test_the_agent_of_a_removed_cluster_joins_again():
    async with World() as world:
        agent = world.agent()
        first = await world.leading(agent)
        world.decide(ClusterRemoved(cluster="c1"), based_on=first.publisher.epoch)
        await eventually(lambda: agent.context is not first)
        await world.hand.advance(5)

        assert (await world.leading(agent)).publisher.epoch > first.publisher.epoch


async def test_the_agent_process_keeps_running_when_a_controller_reports_lost_leadership():
    async with World() as world:
        troubles = [LeadershipLost("first"), Unreachable("second")]

        async def service(_member):
            if troubles:
                raise troubles.pop(0)
            await asyncio.Event().wait()

        agent = world.agent(controllers=[(SOURCE, service)])
        await world.hand.advance(30)
        await world.leading(agent)

        assert troubles == []


async def test_an_unexpected_error_in_a_controller_ends_the_process():
    async with World() as world:

        async def service(_member):
            raise ZeroDivisionError

        agent = world.agent(controllers=[(TARGET, service)])

        assert isinstance(await failure(world.runs[agent]), ZeroDivisionError)


async def test_the_agent_exits_if_the_event_log_is_replaced_by_another_log():
    async with World() as world:
        agent = world.agent()
        await world.leading(agent)
        await world.beats()
        world.broker.replace(Stream.DECISIONS, "another")
        await world.beats()
        await world.hand.advance(RECHECK_DELAY_S)

        assert isinstance(await failure(world.runs[agent]), LogLost)


async def test_a_new_leading_agent_exits_if_the_event_log_was_replaced_by_another_log():
    async with World() as world:
        first = world.agent()
        await world.leading(first)
        await world.beats()
        await world.crash(first)
        for stream in Stream:
            world.broker.replace(stream, "another")
        second = world.agent()
        await world.hand.advance(20)

        assert isinstance(await failure(world.runs[second]), LogLost)
    assert world.published("c1", "cluster") == []


async def test_the_agent_exits_if_its_cluster_name_belongs_to_another_cluster():
    async with World() as world:
        first = world.agent()
        await world.leading(first)
        wrong = world.agent(cluster=MemoryCluster("elsewhere", world.hand))

        assert isinstance(await failure(world.runs[wrong]), BadSettings)
        assert len(world.cluster_events(ClusterJoined)) == 1


async def test_a_wrong_kubeconfig_is_reported_before_any_task_starts():
    async with World() as world:
        await world.leading(world.agent())
        elsewhere = MemoryCluster("elsewhere", world.hand)
        own = msgspec.structs.replace(SETTINGS, cluster="c2")
        await world.leading(world.agent(cluster=elsewhere, settings=own))
        begun = []

        async def webhook():
            begun.append(True)

        wrong = world.agent(cluster=elsewhere, always=[webhook])

        assert isinstance(await failure(world.runs[wrong]), BadSettings)
        assert begun == []


async def test_no_delegate_is_deleted_or_lost_when_an_agent_crashes():
    async with World() as world:
        for name in "ab":
            labels = {KEYS.proxy_uid_label: name, KEYS.attempt_label: "1", KEYS.source_label: "c3"}
            spec = {"containers": [{"name": "main", "image": "busybox"}], "nodeName": "n1"}
            manifest = {"metadata": {"name": name, "labels": labels}, "spec": spec}
            await world.cluster.create(PODS, manifest, namespace="default")
        first = world.agent()
        await world.leading(first)
        await eventually(lambda: len(world.published("c1", "delegate.c3")) >= 3)
        await world.crash(first)
        await world.cluster.delete(PODS, "a", namespace="default", grace_s=0)
        second = world.agent()
        await world.hand.advance(20)
        await world.leading(second)

    events = world.published("c1", "delegate.c3")
    starts = [at for at, event in enumerate(events) if isinstance(event, ResyncStarted)]
    again = events[starts[-1] :]
    assert [e.placement for e in events if isinstance(e, DelegateGone)] == ["a.1"]
    assert [e.placement for e in again if isinstance(e, DelegateObserved)] == ["b.1"]


async def test_a_resync_request_triggers_a_resync():
    async with World() as world:
        member = await world.leading(world.agent())
        await world.hand.advance(SETTINGS.resync_every_s)
        before = dict(member.observer.resyncs)
        asker = world.broker.connect()
        answer = await asker.ask(
            subjects.build_request_subject("c1", "_scheduler", "resync"), b"capacity"
        )
        assert answer == b"accepted"

        await eventually(lambda: member.observer.resyncs["capacity"] > before["capacity"])


async def test_an_agent_starts_a_new_epoch_if_its_event_queue_overflows_in_a_log_outage():
    async with World() as world:
        settings = msgspec.structs.replace(SETTINGS, backlog_bytes=1000)
        agent = world.agent(settings=settings)
        first = await world.leading(agent)
        agent.connection.cut()
        labels = {"big": "x" * 60}
        for number in range(20):
            node = {"metadata": {"name": f"n{number}", "labels": labels}}
            await world.cluster.create(NODES, node)
        await world.hand.advance(10)
        await eventually(lambda: agent.context is not first)

        agent.connection.mend()
        for _ in range(60):
            await world.hand.advance(1)
        second = await world.leading(agent)
        assert second.publisher.epoch > first.publisher.epoch
        assert len(second.nodes.real) == 20


async def test_the_agent_saves_its_log_positions_in_the_lease():
    async with World() as world:
        await world.leading(world.agent())
        world.decide(SchedulerHeartbeat())
        await world.beats(2)
        lease = await world.cluster.get(LEASES, SETTINGS.lease.name, namespace="default")

    kept = msgspec.json.decode(lease.metadata.annotations[KEYS.key("logs")])
    (stored,) = world.broker.streams[Stream.DECISIONS].messages
    assert kept["DECISIONS"] == {
        "identity": "memory-decisions",
        "position": 1,
        "digest": digest(stored.subject, stored.data),
        "time_ns": stored.time_ns,
        "subject": stored.subject,
    }
    assert kept["OBSERVATIONS"]["position"] > 1
