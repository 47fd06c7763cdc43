"""Bad input in a real NATS is skipped and counted, and delays no other cluster."""

import asyncio
import contextlib
import random
import socket
from urllib.parse import urlsplit

import msgspec
import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.process.clock import SystemClock
from mcs.agent.membership import join_federation
from mcs.agent.observer.publisher import ObservationPublisher
from mcs.errors import Unavailable
from mcs.events import codec, subjects
from mcs.events.decisions import ClusterRemoved
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame
from mcs.events.observations import ClusterHeartbeat, ClusterJoined, ResyncCompleted, ResyncStarted
from mcs.log.cluster_status import ClusterStatus
from mcs.log.placement_ledger import PlacementLedger
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold, read_chronologically
from mcs.log.target_heartbeats import TargetHeartbeats
from mcs.ports import Stream
from mcs.projections.listeners import CycleListener
from mcs.projections.state import State
from mcs.query.status.model import build_status
from mcs.query.status.status_table import format_status
from mcs.runtime.control.resyncs import serve_resync_requests
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import SchedulerSettings
from mcs.testing.nats_server import embedded_server
from mcs.text.log_lines import LogFormatter, encode_log_line
from tests.log_builder import delegate, namespace, node, proxy
from tools.polling import eventually

pytestmark = pytest.mark.live

QUICK = SchedulerSettings(silence_s=0.3, mark_s=0.1, retry_s=0.05, resync_ask_s=0.2)
BOUND_S = 60.0
PODS = 40
HEAD = b'{"schema":1,"cluster":"bad","epoch":%d,"channel":"capacity","number":%d,"previous":"",'
HEADERS = [b"", b"", b"\r\nNats-Odd: \xff", b" 404 \xff\xfe", b" 409 Leadership Change"]
OTHERS = [
    *["mcs.obs._clock", "mcs.obs._clock.x", "mcs.obs._operator.cordon", "mcs.obs._operator.remove"],
    *["mcs.obs._operator", "mcs.obs.bad.capacity", "mcs.obs.bad.cluster", "mcs.obs.bad.proxy"],
    *["mcs.obs.bad.delegate.good", "mcs.obs.bad.delegate.", "mcs.obs.bad", "mcs.obs.bad.new"],
    *["mcs.obs.BAD.cluster", "mcs.obs._.cluster", "mcs.obs.good.capacity", "mcs.obs.good.x.y.z"],
    *["mcs.obs.good.cluster", "mcs.obs.good.delegate.bad", "mcs.obs.é.cluster"],
]


@contextlib.asynccontextmanager
async def working(*coroutines):
    """Run these coroutines; an error in one of them fails the test."""
    tasks = [asyncio.create_task(each) for each in coroutines]
    try:
        yield tasks
        for task in tasks:
            assert not task.done(), task
    finally:
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)


class Cluster:
    """A minimal agent: it joins, and writes the given observations."""

    def __init__(self, log, name):
        self.log, self.name = log, name

    async def join(self):
        event = ClusterJoined(id=f"id-{self.name}", uid=f"uid-{self.name}")
        clock, append = SystemClock(), self.log.append
        epoch = await join_federation(self.log, clock, self.name, event)
        self.epoch = epoch.number
        self.words = ObservationPublisher(
            append, clock, self.name, epoch.number, joined=epoch.digest
        )
        return self.words.run()

    async def account(self, channel, *events):
        started = await self.words.publish(channel, ResyncStarted())
        return await self.words.publish(channel, *events, ResyncCompleted(started=started))


class Intruder:
    """A client with valid credentials that sends arbitrary bytes in the NATS protocol."""

    def __init__(self, url):
        parts = urlsplit(url)
        self.socket = socket.create_connection((parts.hostname, parts.port))
        self.socket.sendall(b'CONNECT {"verbose":false,"pedantic":false,"headers":true}\r\n')

    def put(self, subject, data, headers=b""):
        name = subject if isinstance(subject, bytes) else subject.encode()
        if headers:
            head = b"NATS/1.0" + headers + b"\r\n\r\n"
            sizes = b"%d %d" % (len(head), len(head) + len(data))
            self.socket.sendall(b"HPUB %s %s\r\n%s%s\r\n" % (name, sizes, head, data))
        else:
            self.socket.sendall(b"PUB %s %d\r\n%s\r\n" % (name, len(data), data))

    async def settle(self):
        """Wait until the server has read everything.

        Closing a socket that has unread input, such as the server's greeting, loses the data in
        flight.
        """
        self.socket.sendall(b"PING\r\n")
        await asyncio.to_thread(self._read_to_pong)

    def close(self):
        self.socket.close()

    def _read_to_pong(self):
        self.socket.settimeout(BOUND_S)
        received = b""
        while b"PONG\r\n" not in received:
            some = self.socket.recv(65_536)
            assert some, f"the server closed the connection: {received}"
            received += some


def bad_frames(good, epoch, most):
    """Return all kinds of invalid data for the cluster `bad`, given the valid frame `good`."""
    deep = b"[" * 100_000 + b"]" * 100_000
    event = b'{"type":"node.observed","name":"n","allocatable":{"cpu":%s}}'
    yield from (b"", b"{", b"null", b"[]", b'"x"', b"\x00" * 100, b"\xff\xfe{}", b"not JSON")
    yield from (good[: len(good) // 2], good[:-1], good + b"}", good.replace(b"bad", b"good"))
    yield good.replace(b'"schema":1', b'"schema":"one"')
    yield good.replace(b'"events":[', b'"events":{')
    yield b" " * (most - 10)
    yield deep
    yield HEAD % (epoch, 2**62) + b'"events":[{"type":"pod.teleported","uid":"1"}]}'
    yield HEAD % (2**62, 0) + b'"events":[{"type":"resync.started"}]}'
    yield HEAD % (epoch + 1, 0) + b'"events":[{"type":"node.gone","name":"n1"}]}'
    yield HEAD % (epoch, -1) + b'"events":[]}'
    yield HEAD % (epoch, 10**400) + b'"events":[]}'
    for number in (b"1" * 400, b"NaN", b"1e400", b"-5", b"18446744073709551616", b'"7"', deep):
        yield HEAD % (epoch, 2) + b'"events":[' + event % number + b"]}"
    yield HEAD % (epoch, 2) + b'"events":[' + b'{"type":"clock.ticked"},' * 5000 + b"{}]}"
    yield HEAD % (epoch, 2) + b'"epoch":1,"epoch":2,"cluster":"bad","events":[],"events":[]}'
    yield HEAD % (epoch, 2) + b'"new":' + deep + b',"events":[]}'
    yield HEAD % (epoch, 2) + b'"at":"\xff","events":[]}'
    yield HEAD % (epoch, 2) + b'"at":"\\ud800","events":[]}'


async def test_bad_observations_are_skipped_and_delay_no_other_cluster_i8(tmp_path):
    async with embedded_server(tmp_path) as server, contextlib.AsyncExitStack() as open_:
        log = await connect(server.url)
        open_.push_async_callback(log.close)
        await create_or_validate_streams(log)
        scheduler = Scheduler(log, log, SystemClock(), QUICK, draw_id=lambda: "s")
        good, bad = Cluster(log, "good"), Cluster(log, "bad")
        words = [await good.join(), await bad.join()]
        readers = [
            PlacementLedger.for_source(log, "good"),
            PlacementLedger.for_target(log, "good"),
            ClusterStatus(log),
            TargetHeartbeats(log),
        ]
        services = [scheduler.run(), *words, *[reader.run() for reader in readers]]
        async with working(*services):
            await eventually(lambda: scheduler.active)
            await good.account("capacity", node("n1", cpu=100_000), namespace())
            await good.account("proxy")
            await bad.account("capacity", node("n1", cpu=0), namespace())
            await good.words.publish("cluster", ClusterHeartbeat(nodes=1))
            sent = await _intrude(server.url, log, good, bad)
            await eventually(lambda: len(scheduler.state.ledger.placements) == PODS)
            end = (await log.info(Stream.OBSERVATIONS)).last
            await eventually(lambda: scheduler.state.observed.sequence >= end)
            for number in range(3):
                observed = delegate(f"u{number}.1", node="n1")
                await good.words.publish("delegate.good", observed)
            # Each reader folds the log independently.
            for reader in readers[:2]:
                await eventually(lambda each=reader: seen(each.ledger, "u2.1"))
            # Scheduler heartbeats count as cycles, too.
            await eventually(lambda: scheduler.state.cycle > 5)

            skipped = sum(entry.count for entry in scheduler.state.skipped.values())
            assert skipped >= sent * 0.8
            assert not scheduler.state.membership.members["good"].channels["proxy"].broken
        await _people_read_it(log, scheduler.state)


def seen(ledger, placement):
    return placement in ledger.placements and ledger.placements[placement].seen


async def _intrude(url, log, good, bad):
    """Store all bad frames on all subjects, mixed with pods of the good cluster."""
    first = await log.get(Stream.OBSERVATIONS, bad.epoch)
    frames = list(bad_frames(first.data, bad.epoch, most=log.connection.max_payload))
    plan = [(subject, data) for data in frames for subject in OTHERS if len(data) < 10**5]
    plan += [("mcs.obs.bad.proxy", data) for data in frames]
    plan += [(b"mcs.obs.bad.\xff\xfe", b"{}"), (b"mcs.obs.\xc3.cluster", b"{}")]
    random.Random(4).shuffle(plan)
    intruder = Intruder(url)
    try:
        for number in range(PODS):
            good.words.offer("proxy", proxy(f"u{number}", cpu=10))
            for subject, data in plan[number::PODS]:
                intruder.put(subject, data, headers=HEADERS[len(data) % len(HEADERS)])
            await asyncio.sleep(0.01)
        await stored_all(intruder, good)
        # Replay frames that are already in the log.
        for sequence in range(1, 20):
            stored = await log.get(Stream.OBSERVATIONS, sequence)
            intruder.put(stored.subject, stored.data)
        await stored_all(intruder, good)
    finally:
        await good.words.flush()
        intruder.close()
    return len(plan)


async def stored_all(intruder, good):
    """Wait until the server has read all that the intruder sent, and stored a later message."""
    await intruder.settle()
    await good.words.publish("cluster", ClusterHeartbeat(nodes=1))


async def _people_read_it(log, live):
    """Read the log with `mcs status`, `mcs log` and a replay that checks each cycle's state."""
    cycles = []

    def same(state, frame):
        assert state.digest() == frame.state_digest, f"I3 at cycle {frame.cycle}"
        cycles.append(frame.cycle)

    state = State(CycleListener(same))
    ends = await StreamPositions.from_log(log)
    await fold(log, state, ends)
    assert len(cycles) > 5
    assert {**live.skipped} == {kind: state.skipped[kind] for kind in live.skipped}
    assert format_status(build_status(state, now_s=0))
    formatter, count = LogFormatter(), 0
    async for stored in read_chronologically(log, ends):
        count += len([encode_log_line(line) for line in formatter.format_message(stored)])
    assert count > PODS


@contextlib.asynccontextmanager
async def decided_log(tmp_path):
    """A log with one term, and a ledger that has read it."""
    async with embedded_server(tmp_path) as server, contextlib.AsyncExitStack() as open_:
        log = await connect(server.url)
        open_.push_async_callback(log.close)
        await create_or_validate_streams(log)
        scheduler = Scheduler(log, log, SystemClock(), QUICK, draw_id=lambda: "s")
        good = Cluster(log, "good")
        async with working(scheduler.run(), await good.join()):
            await good.account("capacity", node("n1"), namespace())
            await good.account("proxy", proxy("u1"))
            await eventually(lambda: scheduler.state.ledger.placements)
        yield log


def foreign(**wrong):
    """Return a decision frame that no scheduler wrote."""
    frame = DecisionFrame(
        term=1,
        cycle=99,
        based_on=1,
        previous="x",
        previous_on_subject=LogPosition(sequence=10**9, digest="x"),
        observations_digest="",
        state_digest="",
        events=(ClusterRemoved(cluster="good"),),
    )
    return codec.encode(msgspec.structs.replace(frame, **wrong))


FOREIGN = {
    "not JSON": lambda: b"{",
    "deep": lambda: b"[" * 100_000,
    "not chained": foreign,
    "of no observations": lambda: foreign(based_on=10**9),
    "huge": lambda: foreign().replace(b'"cycle":99', b'"cycle":' + b"9" * 400),
}


@pytest.mark.parametrize("make", FOREIGN.values(), ids=FOREIGN)
async def test_schedulers_and_agents_skip_a_forged_decision_and_keep_running_i8(make, tmp_path):
    async with decided_log(tmp_path) as log:
        for subject in subjects.GLOBAL_DECISIONS, "mcs.dec.good.good":
            await log.append([(subject, make())])
        end = (await log.info(Stream.DECISIONS)).last
        scheduler = Scheduler(log, log, SystemClock(), QUICK, draw_id=lambda: "s2")
        status, placements = ClusterStatus(log), PlacementLedger.for_target(log, "good")
        async with working(scheduler.run(), status.run(), placements.run()):
            await eventually(lambda: scheduler.active)
            await eventually(lambda: status.last_decision_position.sequence > end)
            await placements.wait_until_caught_up()
            assert scheduler.state.skipped["foreign decision"].count == 2
            assert list(placements.ledger.placements) == ["u1.1"]


async def test_an_agent_still_answers_resync_requests_after_it_receives_malformed_requests(
    tmp_path,
):
    async with embedded_server(tmp_path) as server:
        log = await connect(server.url)
        asked = []
        intruder = Intruder(server.url)

        def ask(channel):
            asked.append(channel)
            return channel == "proxy"

        async with working(serve_resync_requests(log, "good", ask)):
            with contextlib.suppress(Unavailable):
                await eventually(
                    lambda: log.ask("mcs.ctl.good._scheduler.resync", b"x", timeout_s=1)
                )
            for data in (b"", b"\xff\xfe", b"\x00" * 10_000, b"[" * 100_000, b"proxy" * 1000):
                # This request has no reply subject.
                intruder.put("mcs.ctl.good.bad.resync", data)
                answer = await log.ask("mcs.ctl.good.bad.resync", data, timeout_s=BOUND_S)
                assert answer == b"later"
            intruder.put(b"mcs.ctl.good.\xff.resync", b"{}", headers=b" 503 \xff")
            answer = await log.ask("mcs.ctl.good._scheduler.resync", b"proxy", timeout_s=BOUND_S)
            assert answer == b"accepted"
        intruder.close()
        await log.close()
