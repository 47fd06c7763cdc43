"""A hostile cluster cannot exhaust a peer through the tunnel, or interfere with other clusters."""

import asyncio
import contextlib
import gc
import tracemalloc

import msgspec
import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.process.sealing import HpkeEncryption
from mcs.errors import NoAnswer, Refused, Unavailable
from mcs.events import subjects
from mcs.testing.nats_server import embedded_server
from mcs.testing.sealing import PlainSealing
from mcs.tunnel.handshake import Handshaker
from mcs.tunnel.limits import MIB, TunnelLimits
from mcs.tunnel.messages import (
    HEADER,
    INITIAL_WINDOW_BYTES,
    MAX_RECORDS,
    MAX_REQUEST_BYTES,
    Greeting,
    Record,
    RecordKind,
    TunnelFrame,
)
from mcs.tunnel.tunnels import MAX_SESSIONS
from tests.attacks.federation import CLUSTERS, running_server
from tests.tunnel.peers import Peers, accept_connections, transfer
from tools.servers.partitionable_link import PartitionableLink

pytestmark = pytest.mark.virtual_time

HANDSHAKES = "mcs.ctl.b.evil.tunnel-relay"


class HostilePeer:
    """A process in the cluster `evil` that sends arbitrary frames to `b` and acknowledges none."""

    def __init__(self, peers):
        self.bus = peers.broker.connect()
        self.counter = self.sequence = 0

    async def shake_hands(self):
        handshaker = Handshaker("0" * 16, self.bus, PlainSealing("evil"), None)
        self.agreed = await handshaker.request("b", HANDSHAKES, 1, 5)
        return self

    async def send(self, *records, **fields):
        defaults = {"sequence": self.sequence, "acknowledged": 0, "echo": 0, "window": 2**62}
        self.sequence += bool(records)
        frame = TunnelFrame(records=list(records), **defaults | fields)
        await self.send_bytes(msgspec.msgpack.encode(frame))

    async def send_bytes(self, content):
        self.counter += 1
        peer, (cipher, _) = self.agreed.peer, self.agreed.ciphers
        message = HEADER.pack(peer.session, self.counter) + cipher.encrypt(self.counter, content)
        await self.bus.publish(f"{HANDSHAKES}-{peer.address}", message)
        await asyncio.sleep(0.001)


def opening(id, request=b""):
    return Record(RecordKind.OPEN, id, 4, b"test" + request)


def data(id, size):
    return Record(RecordKind.DATA, id, 0, bytes(size))


@contextlib.asynccontextmanager
async def attack(**options):
    """Yield a hostile peer of `b` and the server ends, then check that `b` still serves others."""
    async with Peers() as peers:
        servers = accept_connections(peers.start("b", **options))
        honest = await peers.start("a").open("b", "test", b"")
        honest_server = servers.pop()
        yield await HostilePeer(peers).shake_hands(), servers
        await transfer(honest, honest_server, MIB)


@contextlib.contextmanager
def memory_limit(size):
    tracemalloc.start()
    try:
        yield
        gc.collect()
        assert tracemalloc.get_traced_memory()[0] < size
    finally:
        tracemalloc.stop()


VIOLATIONS = {
    "data beyond the window": lambda evil: evil.send(data(1, INITIAL_WINDOW_BYTES + 1)),
    "data after the end": lambda evil: evil.send(Record(RecordKind.FINISH, 1), data(1, 1)),
    "data before acceptance": lambda evil: evil.send(opening(2), data(2, 1)),
    "too much returned credit": lambda evil: evil.send(Record(RecordKind.RETURN_CREDIT, 1, 2**40)),
    "negative credit": lambda evil: evil.send(Record(RecordKind.RETURN_CREDIT, 1, -(2**40))),
    "reused id": lambda evil: evil.send(opening(1)),
    "oversized request": lambda evil: evil.send(opening(2, bytes(MAX_REQUEST_BYTES))),
    "false acknowledgement": lambda evil: evil.send(acknowledged=1000),
    "too many records": lambda evil: evil.send(*[data(1, 0)] * (MAX_RECORDS + 1)),
    "no frame": lambda evil: evil.send_bytes(b"\xc1"),
    "deep nesting": lambda evil: evil.send_bytes(b"\x97\1\0\0\0\x90\xc2" + b"\x91" * 100_000),
}


@pytest.mark.parametrize("violate", VIOLATIONS.values(), ids=VIOLATIONS)
async def test_a_protocol_violation_resets_only_the_connections_of_its_session(violate, caplog):
    async with attack() as (evil, servers):
        await evil.send(opening(1))

        await violate(evil)

        await asyncio.sleep(2)
        with pytest.raises(Unavailable):
            await servers[0].write(b"x")
        assert "cluster evil violated the tunnel protocol" in caplog.text


async def test_unknown_records_and_garbage_are_ignored():
    async with attack() as (evil, servers):
        await evil.send(opening(1))
        for garbage in b"", b"short", HEADER.pack(evil.agreed.peer.session, 2**63) + bytes(99):
            await evil.bus.publish(f"{HANDSHAKES}-{evil.agreed.peer.address}", garbage)
        await evil.send(Record(99, 1), data(7, 5), data(1, 3))

        assert await servers[0].read() == bytes(3)


@pytest.mark.parametrize(
    "greeting",
    [b"", Greeting("a.>", 1, b"", "key-1"), Greeting("0" * 16 + "\n", 1, b"", "key-1")],
    ids=["empty", "wildcard", "line break"],
)
async def test_a_handshake_cannot_choose_an_arbitrary_subject(greeting):
    async with attack() as (evil, _):
        with pytest.raises(Refused):
            await evil.bus.ask(HANDSHAKES, msgspec.msgpack.encode(greeting))


async def test_a_peer_that_grants_endless_credit_and_never_acknowledges_holds_bounded_memory():
    async with attack() as (evil, servers):
        await evil.send(opening(1))
        await evil.send(Record(RecordKind.CREDIT, 1, 2**62))
        endless = bytes(64 * MIB)

        with memory_limit(10 * MIB), pytest.raises(TimeoutError):
            await asyncio.wait_for(servers[0].write(endless), 2)


async def test_false_reports_of_losses_cause_few_retransmissions():
    sizes = []
    async with attack() as (evil, servers):
        await evil.send(opening(1))
        await evil.send(Record(RecordKind.CREDIT, 1, MIB))
        await servers[0].write(bytes(MIB))
        await evil.bus.subscribe("mcs.ctl.evil.>", lambda _, frame: sizes.append(len(frame)))

        for _ in range(100):
            await evil.send(echo=2**62)

        assert MIB < sum(sizes) < 3 * MIB


@pytest.mark.live
async def test_a_peer_cannot_make_frames_pile_up_in_front_of_a_slow_nats_connection():
    """A peer can acknowledge frames before it gets them, so only `publish` can stop the sender."""
    async with embedded_server() as server, PartitionableLink(server.port) as link:
        bus = await connect(f"nats://127.0.0.1:{link.port}", timeout_s=60)
        link.silence()

        async def flood():
            for _ in range(400):
                await bus.publish(HANDSHAKES, bytes(MIB // 4))
                await asyncio.sleep(0)

        flooding = asyncio.create_task(flood())
        await asyncio.wait({flooding}, timeout=1)
        pending_bytes = bus.connection.client.pending_data_size
        link.heal()
        await flooding
        await bus.close()

    assert pending_bytes < 3 * MIB


async def test_tiny_chunks_for_a_stalled_reader_take_no_more_memory_than_large_ones():
    async def hang():
        await asyncio.Event().wait()

    async with attack() as (evil, servers):
        await evil.send(opening(1))
        servers[0].peer.write = lambda _: hang()
        with memory_limit(6 * INITIAL_WINDOW_BYTES):
            for _ in range(5):
                await evil.send(*[data(1, 2)] * MAX_RECORDS)


async def test_a_flood_of_connections_is_limited_and_finally_ends_the_session(caplog):
    async with attack(limits=TunnelLimits(max_connections=10)) as (evil, servers):
        for first in range(1, 12 * MAX_RECORDS, MAX_RECORDS):
            await evil.send(*map(opening, range(first, first + MAX_RECORDS)), window=0)

        assert len(servers) == 10
        assert "without reading the refusals" in caplog.text


async def test_a_flood_of_handshakes_leaves_few_sessions_and_spares_those_in_use():
    async with attack() as (evil, servers):
        await evil.send(opening(1))
        tasks, in_use = len(asyncio.all_tasks()), evil.agreed
        for _ in range(300):
            await evil.shake_hands()
        await asyncio.sleep(0.1)

        assert len(asyncio.all_tasks()) <= tasks + 2 * MAX_SESSIONS
        evil.agreed = in_use
        await evil.send(data(1, 3))
        assert await servers[0].read() == bytes(3)


async def test_a_peer_that_redirects_every_connection_causes_few_attempts():
    async with Peers() as peers:
        a, b = peers.start("a"), peers.start("b")
        attempts = []
        b._accept = lambda session, record: (
            attempts.append(record),
            session.reject(record, RecordKind.REDIRECT),
        )
        peers.broker.route = lambda *_: (0.001,)

        with pytest.raises(NoAnswer):
            await a.open("b", "test", b"")
        assert len(attempts) < 50


async def test_recorded_messages_are_unreadable_and_replaying_them_has_no_effect():
    recorded = []
    async with Peers() as peers:
        a, b = (peers.start(name, sealing=HpkeEncryption()) for name in "ab")
        servers = accept_connections(b)
        eavesdropper = peers.broker.connect()

        async def record_handshake(subject, request):
            recorded.append((subject, request))
            await asyncio.sleep(1)

        await eavesdropper.subscribe("mcs.ctl.>", lambda *message: recorded.append(message))
        await asyncio.sleep(0.1)
        stop_recording = await eavesdropper.answer("mcs.ctl.b.>", record_handshake)
        client = await a.open("b", "test", b"password")
        await client.write(b"password")
        assert await servers[0].read() == b"password"
        await stop_recording()
        (subject, handshake), *frames = recorded

        assert not any(b"password" in message for _, message in recorded)
        replayed = msgspec.msgpack.decode(await eavesdropper.ask(subject, handshake), type=Greeting)
        for frame_subject, frame in frames:
            await eavesdropper.publish(frame_subject, frame)
            await eavesdropper.publish(frame_subject, replayed.session.to_bytes(8) + frame[8:])
        await asyncio.sleep(1)
        assert len(servers) == 1
        await transfer(client, servers[0], 1000)


@pytest.mark.live
async def test_a_third_cluster_can_neither_receive_frames_nor_connect_under_another_name(tmp_path):
    a, b, _ = (member.name for member in CLUSTERS)
    overheard, callers = [], []

    async def refuse(cluster, _request):
        callers.append(cluster)
        raise Refused("no")

    async with running_server(tmp_path) as nats:
        a_bus, b_bus, third_bus = [await nats.connect(member) for member in CLUSTERS]
        await third_bus.subscribe(
            subjects.build_request_subject(b, "*", "*"), lambda *message: overheard.append(message)
        )
        async with Peers() as peers:
            peers.start(b, bus=b_bus, sealing=HpkeEncryption()).add_handler("test", refuse)
            with pytest.raises(Refused):
                await peers.start(a, bus=a_bus, sealing=HpkeEncryption()).open(b, "test", b"")
            await third_bus.connection.flush()
            assert overheard == []

            impostor = peers.start(a, bus=third_bus, sealing=HpkeEncryption())
            with pytest.raises(NoAnswer):
                await impostor.open(b, "test", b"", retry=False)
            assert callers == [a]


async def test_a_deeply_nested_response_to_a_handshake_counts_as_no_answer():
    async def respond(*_):
        fields = msgspec.msgpack.encode(Greeting("0" * 16, 1, b""))[1:]
        return b"\x95" + fields + b"\x91" * 100_000

    async with Peers() as peers:
        await peers.broker.connect().answer("mcs.ctl.evil.*.tunnel-relay", respond)

        with pytest.raises(NoAnswer):
            await peers.start("a").open("evil", "test", b"")
