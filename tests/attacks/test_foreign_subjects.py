"""A member cannot access another member's subjects indirectly.

The tests try messages that the server itself sends to a subject of the sender's choice, and
requests whose payload asks for more than their subject permits.
"""

import asyncio
import json

import pytest

from mcs.ports import Stream
from tests.attacks.federation import AUDITOR, CLUSTERS, SCHEDULER, SOON_S, running_server

pytestmark = pytest.mark.live

FORGED = ["mcs.dec.cluster2.cluster1", "mcs.dec._._", "mcs.obs.cluster2.cluster", "mcs.obs._clock"]
ALSO = ["mcs.ctl.cluster2._scheduler.resync", "mcs.in.cluster2._scheduler.resync"]


async def ends(log):
    """Return the last sequence of each stream."""
    return [(await log.info(stream)).last for stream in Stream]


@pytest.mark.parametrize("subject", FORGED)
async def test_a_nats_user_cannot_write_to_the_log_by_choosing_a_reply_subject(tmp_path, subject):
    """JetStream responds on any reply subject, and a stream would store that response."""
    async with running_server(tmp_path) as federation:
        scheduler = await federation.connect(SCHEDULER)
        attacker = await federation.attack(CLUSTERS[0])
        await attacker.ask("mcs.obs.cluster1.cluster", b"what the decision would be")
        config = {"name": "mcs-x", "filter_subject": "mcs.obs.*.cluster", "ack_policy": "none"}
        create = "$JS.API.CONSUMER.CREATE.OBSERVATIONS.mcs-x.mcs.obs.*.cluster"
        request = json.dumps({"stream_name": "OBSERVATIONS", "config": config}).encode()
        assert b"error" not in (await attacker.ask(create, request)).data
        before = await ends(scheduler)
        for endpoint in (
            "$JS.API.DIRECT.GET.OBSERVATIONS.mcs.obs.*.cluster",
            "$JS.API.CONSUMER.MSG.NEXT.OBSERVATIONS.mcs-x",
            "$JS.API.STREAM.INFO.DECISIONS",
            "$JS.API.INFO",
        ):
            await attacker.client.publish(endpoint, reply=subject)
        await attacker.client.flush()

        await attacker.ask("mcs.obs.cluster1.cluster", b"the answers were sent before this")
        assert await ends(scheduler) == [before[0] + 1, before[1]]


async def test_a_nats_user_cannot_write_to_the_log_by_choosing_a_consumers_delivery_subject(
    tmp_path,
):
    """A consumer may name a delivery subject in the log's account.

    The server delivers only if a client subscribes to exactly that subject. Schedulers subscribe
    only to random subjects, which an attacker cannot guess.
    """
    async with running_server(tmp_path) as federation:
        scheduler = await federation.connect(SCHEDULER)
        heard = []

        async def hear(subject, _data):
            heard.append(subject)
            return b""

        await (await federation.connect(CLUSTERS[1])).answer("mcs.ctl.cluster2.*.resync", hear)
        await scheduler.answer("mcs.ctl._scheduler.*.alive", hear)
        attacker = await federation.attack(CLUSTERS[0])
        await attacker.ask("mcs.obs.cluster1.cluster", b"what the decision would be")
        before = await ends(scheduler)
        known = asyncio.Event()

        async def receive(_message):
            known.set()

        await scheduler.connection.subscribe("_INBOX.guessed", receive)
        inbox = f"{scheduler.connection._inbox}.1"
        purge = "$JS.API.STREAM.PURGE.OBSERVATIONS"
        alive = "mcs.ctl._scheduler.cluster2.alive"
        for number, subject in enumerate([*FORGED, *ALSO, inbox, purge, alive, "_INBOX.guessed"]):
            config = {
                "name": f"mcs-x{number}",
                "deliver_subject": subject,
                "filter_subject": "mcs.obs.*.cluster",
                "ack_policy": "none",
            }
            await attacker.ask(
                f"$JS.API.CONSUMER.CREATE.OBSERVATIONS.mcs-x{number}.mcs.obs.*.cluster",
                json.dumps({"stream_name": "OBSERVATIONS", "config": config}).encode(),
            )

        async with asyncio.timeout(SOON_S):
            # This proves that the attack would work if the attacker knew the subject.
            await known.wait()
        await attacker.ask("mcs.obs.cluster1.cluster", b"consumers deliver this one, too")
        assert await scheduler.ask("mcs.ctl.cluster2._scheduler.resync", timeout_s=SOON_S) == b""
        assert await ends(scheduler) == [before[0] + 1, before[1]]
        assert heard == ["mcs.ctl.cluster2._scheduler.resync"]


@pytest.mark.parametrize(
    "forged",
    [
        {"filter_subject": "mcs.obs.>"},
        {"filter_subject": ""},
        {"filter_subjects": ["mcs.obs.>"]},
        {"filter_subject": "mcs.obs.*.cluster", "filter_subjects": ["mcs.obs.cluster2.proxy"]},
    ],
)
async def test_nats_rejects_a_consumer_whose_filter_differs_from_the_filter_in_the_request_subject(
    tmp_path, forged
):
    async with running_server(tmp_path) as federation:
        attacker = await federation.attack(CLUSTERS[0])
        request = {"stream_name": "OBSERVATIONS", "config": {"name": "mcs-x", **forged}}
        reply = await attacker.ask(
            "$JS.API.CONSUMER.CREATE.OBSERVATIONS.mcs-x.mcs.obs.*.cluster",
            json.dumps(request).encode(),
        )

    assert "error" in json.loads(reply.data)


async def test_a_cluster_cannot_use_the_consumer_of_an_auditor(tmp_path):
    """Consumer names are shared by all members, and people choose guessable ones like `debug`."""
    async with running_server(tmp_path) as federation:
        attacker, auditor = [await federation.attack(each) for each in (CLUSTERS[0], AUDITOR)]
        created = "OBSERVATIONS.debug.mcs.obs.*.cluster"
        config = {"name": "debug", "durable_name": "debug", "filter_subject": "mcs.obs.*.cluster"}
        mine = json.dumps({"stream_name": "OBSERVATIONS", "config": config}).encode()
        config = {"name": "debug", "durable_name": "debug"}
        everything = json.dumps({"stream_name": "OBSERVATIONS", "config": config}).encode()

        assert await attacker.ask(f"$JS.API.CONSUMER.CREATE.{created}", mine) is None
        reply = await auditor.ask("$JS.API.CONSUMER.CREATE.OBSERVATIONS.debug", everything)
        assert "error" not in json.loads(reply.data)
        for verb, rest in (("MSG.NEXT", "OBSERVATIONS.debug"), ("CREATE", created)):
            assert await attacker.ask(f"$JS.API.CONSUMER.{verb}.{rest}", mine) is None
            assert await attacker.ask(f"mcs.consumer.{verb}.mcs-.x.{rest}", mine) is None
        assert await attacker.ask("$JS.API.CONSUMER.DELETE.OBSERVATIONS.debug") is None


async def test_a_nats_message_trace_is_not_stored_in_any_stream(tmp_path):
    """The trace header names a subject to which the server reports the message's route."""
    async with running_server(tmp_path) as federation:
        scheduler = await federation.connect(SCHEDULER)
        attacker = await federation.attack(CLUSTERS[0])
        before = await ends(scheduler)
        for subject in FORGED:
            headers = {"Nats-Trace-Dest": subject}
            await attacker.ask("mcs.obs.cluster1.cluster", b"traced", headers=headers)

        await attacker.ask("mcs.obs.cluster1.cluster", b"the traces were sent before this")
        assert await ends(scheduler) == [before[0] + len(FORGED) + 1, before[1]]


async def test_a_nats_user_receives_no_messages_meant_for_other_users(tmp_path):
    async with running_server(tmp_path) as federation:
        scheduler = await federation.connect(SCHEDULER)
        third = await federation.connect(CLUSTERS[2])
        heard = []

        async def hear(message):
            heard.append(message.subject)

        async def answer(_subject, _data):
            return b"answered"

        attacker = await federation.attack(CLUSTERS[0])
        await attacker.client.subscribe(">", cb=hear)
        await attacker.client.flush()
        await (await federation.connect(CLUSTERS[1])).answer("mcs.ctl.cluster2.*.x", answer)
        await third.append([("mcs.obs.cluster3.delegate.cluster1", b"of a delegate of cluster1")])
        await scheduler.append([("mcs.dec.cluster1.cluster1", b"for cluster1")])
        assert await third.ask("mcs.ctl.cluster2.cluster3.x", timeout_s=SOON_S) == b"answered"
        await attacker.client.publish("mcs.end")
        await attacker.client.flush()

    assert heard == ["mcs.end"]
