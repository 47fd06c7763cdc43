"""Tests that an incomplete replica never causes mcs to report a message as missing."""

import asyncio
import contextlib
import json

import pytest
from nats.aio.msg import Msg

from mcs.adapters.nats.connection import get_status_code
from mcs.adapters.nats.consumer_api import create_consumer, generate_consumer_name
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.jetstream_api import MESSAGE_NOT_FOUND, StreamInfoResponse, fetch_stream_info
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.errors import AppendRejected, BadSettings, Unavailable, Uncertain
from mcs.ports import Stream
from mcs.testing.nats_server import embedded_server
from tests.attacks.federation import CLUSTERS, running_server
from tests.chaos.conftest import ALWAYS
from tests.chaos.damage import cut, stream_folder
from tools.polling import eventually
from tools.servers.nats_cluster import NatsCluster

pytestmark = pytest.mark.live

OBS, DEC = Stream.OBSERVATIONS, Stream.DECISIONS
SUBJECT = "mcs.obs.c1.cluster"
SLOW_CATCH_UP = {"jetstream": {"max_outstanding_catchup": 1}}
NOT_FOUND = {"error": {"code": 404, "err_code": MESSAGE_NOT_FOUND}}


async def retry(call):
    """Return the result of a call, retrying while the cluster elects its leaders."""

    async def wrap_result():
        return [await call()]

    return (await eventually(wrap_result, ignoring=(Unavailable, BadSettings)))[0]


async def wait_for_replicas(log):
    """Wait until the leader of OBSERVATIONS reports two current followers, and return them."""

    async def find_current():
        replicas = (await fetch_stream_info(log.connection, OBS)).cluster.replicas
        return len(replicas) == 2 and all(each.current for each in replicas) and replicas

    return await eventually(find_current, ignoring=(Unavailable,))


async def store(log, data):
    """Append a message on `SUBJECT` exactly once, and return it as it was stored."""
    before = (await retry(lambda: log.info(OBS))).last

    async def append():
        with contextlib.suppress(AppendRejected, Uncertain):
            await log.append([(SUBJECT, data)], expected_last=before)
        return await log.get(OBS, before + 1)

    return await eventually(append, ignoring=(Unavailable,))


def respond_once(log, endpoint, response=None, headers=None):
    """Intercept the next request to an endpoint, and respond as a stale server would."""
    request = log.connection.request

    async def intercept(subject, *arguments, **options):
        if endpoint not in subject:
            return await request(subject, *arguments, **options)
        log.connection.request = request
        data = b"" if response is None else json.dumps(response).encode()
        return Msg(log.connection.client, data=data, headers=headers)

    log.connection.request = intercept


@contextlib.asynccontextmanager
async def connect_to(server):
    log = await connect(server.url)
    try:
        yield log
    finally:
        await log.close()


@contextlib.asynccontextmanager
async def open_log():
    async with embedded_server() as server, connect_to(server) as log:
        await create_or_validate_streams(log)
        yield log


async def test_a_stored_message_is_found_even_while_a_replica_is_catching_up(tmp_path):
    async with (
        NatsCluster(tmp_path, configuration=SLOW_CATCH_UP) as cluster,
        connect_to(cluster) as log,
    ):
        await retry(lambda: create_or_validate_streams(log))
        for number in range(8_000):
            await log.connection.publish("mcs.obs.c2.cluster", b"x")
            if number % 1000 == 999:
                await log.connection.flush()
        known = await log.get(OBS, await log.append([(SUBJECT, b"known")]))
        await log.append([(SUBJECT, b"later")])
        await retry(lambda: create_or_validate_streams(log, replicas=3, change=True))
        wait_for_reply, empty_replies = log.connection.wait_for_reply, []

        async def delay_empty_reply(future, subject, timeout_s=None):
            reply = await wait_for_reply(future, subject, timeout_s)
            if "MSG.NEXT" in subject and get_status_code(reply):
                empty_replies.append(reply)
                await wait_for_replicas(log)
            return reply

        async def read_from_new_replica():
            assert await log.get(OBS, known.sequence, SUBJECT) == known
            # If this process was slow, the replicas may be complete before any read reached them.
            replicas = (await fetch_stream_info(log.connection, OBS)).cluster.replicas
            return empty_replies or (len(replicas) == 2 and all(each.current for each in replicas))

        log.connection.wait_for_reply = delay_empty_reply
        await eventually(read_from_new_replica, ignoring=(Unavailable,))


async def damage_follower(cluster, log, last_messages):
    """Restart a follower of OBSERVATIONS without the last messages, and wait until it serves."""
    name = (await wait_for_replicas(log))[0].name
    follower = next(server for server in cluster.servers if server.name == name)

    def has_last_message():
        blocks = stream_folder(follower, OBS).glob("*.blk")
        return any(last_messages[-1].data in block.read_bytes() for block in blocks)

    async def gets_consumers():
        return (
            await create_consumer(
                log.connection, OBS, generate_consumer_name(), start=1, subject=""
            )
            == name
        )

    await eventually(has_last_message)
    follower.stop()
    cut(follower, OBS, last_messages)
    await follower.start()
    await eventually(gets_consumers, ignoring=(Unavailable,))
    await wait_for_replicas(log)


async def test_a_message_on_the_stream_leader_is_found_even_if_another_replica_lost_it(
    tmp_path, caplog
):
    async with NatsCluster(tmp_path, configuration=ALWAYS) as cluster, connect_to(cluster) as log:
        await retry(lambda: create_or_validate_streams(log, replicas=3))
        await wait_for_replicas(log)
        stored = [await store(log, b"%d" % number * 50) for number in range(10)]
        await damage_follower(cluster, log, stored[-3:])
        last = await store(log, b"after the gap")

        async def read_all():
            reader, found = await log.read(OBS), []
            while len(found) < len(stored):
                found += await reader.next(limit=len(stored) - len(found))
            await reader.close()
            return found

        # NATS puts each consumer on a random server, so a third of these begin on the follower.
        async with asyncio.timeout(90):
            assert await asyncio.gather(*(read_all() for _ in range(40))) == [stored] * 40
        assert "lacks messages" in caplog.text
        lacked = stored[-1]
        for _ in range(15):
            assert await retry(lambda: log.get(OBS, lacked.sequence, SUBJECT)) == lacked
        assert await retry(lambda: log.get(OBS, lacked.sequence, "mcs.obs.c2.cluster")) is None

        def read_last_from_empty_replica():
            respond_once(log, "DIRECT.GET", headers={"Status": "404"})
            return log.last(OBS, SUBJECT)

        assert await retry(read_last_from_empty_replica) == last
        assert await retry(lambda: log.last(OBS, "mcs.obs.c2.cluster")) is None


async def test_the_retry_delay_of_a_log_reader_does_not_grow_while_stream_replicas_catch_up(
    monkeypatch,
):
    # With a growing back-off, 25 attempts would take 40 seconds.
    complete = iter([False] * 25)
    monkeypatch.setattr(StreamInfoResponse, "has_caught_up", lambda *_, **__: next(complete, True))
    async with open_log() as log:
        stored = await store(log, b"1")
        assert await (await log.read(OBS)).next(timeout_s=30) == [stored]


async def test_the_nats_permissions_of_an_agent_suffice_to_check_that_a_message_does_not_exist(
    tmp_path,
):
    async with running_server(tmp_path) as federation:
        log = await federation.connect(CLUSTERS[0])
        prefix = f"mcs.obs.{CLUSTERS[0].name}"
        subject = f"{prefix}.cluster"
        first = await log.append([(subject, b"first")])
        await log.append([(subject, b"second")])
        other = await log.append([(f"{prefix}.capacity", b"other")])
        assert (await log.get(OBS, first, subject)).data == b"first"
        assert await log.get(OBS, other, subject) is None
        assert await log.last(OBS, f"{prefix}.proxy") is None


async def test_a_message_is_found_even_if_a_former_stream_leader_reports_it_missing():
    async with open_log() as log:
        sequence = await log.append([(SUBJECT, b"new")])
        respond_once(log, "STREAM.MSG.GET", NOT_FOUND)
        assert await log.get(OBS, sequence) is not None


async def test_a_snapshot_is_found_even_if_a_former_stream_leader_reports_it_missing():
    async with open_log() as log:
        await log.snapshots.save("base-1", b"state")
        respond_once(log, "STREAM.MSG.GET", NOT_FOUND)
        assert await log.snapshots.load("base-1") == b"state"


async def test_an_append_that_a_former_stream_leader_rejects_has_an_uncertain_outcome():
    async with open_log() as log:
        last = await log.append([("mcs.dec.a.b", b"1"), ("mcs.dec.a.b", b"2")])
        rejection = {"code": 400, "err_code": 10071, "description": "wrong last sequence: 1"}
        respond_once(log, "mcs.dec.a.b", {"error": rejection})
        with pytest.raises(Uncertain):
            await log.append([("mcs.dec.a.b", b"3")], expected_last=last)


@pytest.mark.parametrize(
    "cluster",
    [
        {"replicas": [{"name": "nats-1"}, {"name": "nats-2"}]},
        {"leader": "nats-1", "replicas": [{"name": "nats-1", "active": 1}, {"name": "nats-2"}]},
        {"leader": "nats-0", "replicas": [{"name": "nats-1", "active": 1}, {"name": "nats-2"}]},
    ],
    ids=["no leader", "follower", "new leader that has not applied its log"],
)
async def test_stream_info_is_rejected_if_it_comes_from_a_follower_or_a_leader_still_catching_up(
    cluster,
):
    async with open_log() as log:
        respond_once(log, "STREAM.INFO", {"cluster": cluster})
        with pytest.raises(Unavailable):
            await log.info(DEC)
        respond_once(log, "STREAM.INFO", {"cluster": cluster})
        with pytest.raises(Unavailable):
            await log.snapshots.names()
