"""An auditor can use ordinary NATS subscriptions, but cannot write or disturb other readers."""

import asyncio
import json

import pytest
from nats.js.errors import APIError

from mcs.adapters.nats import consumer_upkeep
from mcs.adapters.nats.consumer_listing import count_consumers
from mcs.adapters.nats.consumer_overflow import ALLOWANCE, make_room_for_consumers
from mcs.adapters.nats.tolerant_client import cancel_until_done
from mcs.app.log_source import LogSource
from mcs.app.process import ProcessSettings
from mcs.app.scheduler import run_scheduler
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.events.subjects import GLOBAL_DECISIONS
from mcs.ports import Stream
from mcs.settings import SchedulerSettings
from tests.attacks.federation import AUDITOR, CLUSTERS, OPERATOR, SCHEDULER, SOON_S, running_server
from tests.attacks.rights import encode

pytestmark = pytest.mark.live

OTHER_AUDITOR = NatsMember(NatsRole.AUDITOR, "eve")
OPERATOR_WITH_SAME_NAME = NatsMember(NatsRole.OPERATOR, AUDITOR.name)
OWNED = "auditor-bob:feed"
API = "$JS.API.CONSUMER"
FAKED = "mcs.owner.singleton.DECISIONS"
FORGED = ["mcs.dec.c1.c2", "mcs.stored.c1.c2", "mcs.obs.cluster2.cluster", "mcs.obs._clock"]


def build_request(stream="DECISIONS", **config):
    return encode({"stream_name": stream, "config": config})


async def read_last_sequences(log):
    return [(await log.info(stream)).last for stream in Stream]


async def record(attacker, subject):
    """Subscribe to a subject, and return the subscription once the server knows it."""
    subscription = await attacker.client.subscribe(subject)
    await attacker.ask("$JS.API.INFO")
    return subscription


async def read_until(subscription, data):
    messages = [await subscription.next_msg(SOON_S)]
    while messages[-1].data != data:
        messages.append(await subscription.next_msg(SOON_S))
    return messages


@pytest.mark.parametrize("member", [OTHER_AUDITOR, OPERATOR_WITH_SAME_NAME, CLUSTERS[0]], ids=str)
async def test_nobody_can_use_the_consumer_that_an_auditor_owns(tmp_path, member):
    async with running_server(tmp_path) as federation:
        await federation.change(add=[member])
        await (await federation.connect(SCHEDULER)).append([("mcs.dec.a.b", b"1")] * 2)
        jetstream = (await federation.attack(AUDITOR)).client.jetstream(timeout=SOON_S)
        consumer = await jetstream.pull_subscribe("mcs.dec.>", OWNED)
        [first] = await consumer.fetch(1, SOON_S)
        before = await consumer.consumer_info()
        attacker = await federation.attack(member)
        refilter = build_request(durable_name=OWNED, filter_subject="mcs.dec.x.y")
        verbs = ("CREATE", "DURABLE.CREATE", "INFO", "DELETE", "MSG.NEXT", "RESET", "PAUSE")
        forbidden = [
            *(f"{API}.{verb}.DECISIONS.{OWNED}" for verb in verbs),
            f"{API}.CREATE.DECISIONS.{OWNED}.mcs.dec.x.y",
            first.reply,
            f"$JS.ACK._.account.DECISIONS.{OWNED}.1.1.1.1.0",
            f"$JS.FC.DECISIONS.{OWNED}.1",
        ]
        for subject in forbidden:
            for prefix in ("", f"{FAKED}.x.:.", f"{FAKED}.{member.role}-{member.name}.x.:."):
                assert await attacker.ask(prefix + subject, refilter) is None, prefix + subject
        # These subjects are allowed, but their payloads name the consumer.
        for subject in (f"{API}.CREATE.DECISIONS", f"{API}.CREATE.DECISIONS.mcs-x"):
            for names in ({"name": OWNED}, {"name": OWNED, "durable_name": OWNED}):
                await attacker.ask(subject, build_request(**names, ack_policy="explicit"))

        after = await consumer.consumer_info()
        assert after.config == before.config
        assert (after.num_ack_pending, after.num_pending) == (1, 1)
        await first.ack_sync(SOON_S)
        assert (await consumer.consumer_info()).num_ack_pending == 0


async def test_an_auditor_does_not_see_what_other_members_read(tmp_path):
    """The messages of a consumer contain its name, which is all that protects a consumer of mcs."""
    async with running_server(tmp_path) as federation:
        await federation.change(add=[OTHER_AUDITOR])
        attacker = await federation.attack(OTHER_AUDITOR)
        everything = await record(attacker, ">")
        await (await federation.connect(CLUSTERS[0])).append([("mcs.obs.cluster1.cluster", b"1")])
        for member in (SCHEDULER, OPERATOR, AUDITOR, CLUSTERS[0]):
            log = await federation.connect(member)
            reader = await log.read(Stream.OBSERVATIONS, subject="mcs.obs.*.cluster")
            assert await reader.next(timeout_s=SOON_S)
        owner = await federation.attack(AUDITOR)
        private = await record(owner, "mcs.deliver.auditor-bob.x")
        request = build_request("OBSERVATIONS", deliver_subject=private.subject)
        await owner.ask(f"{API}.CREATE.OBSERVATIONS.{OWNED}", request)
        await read_until(private, b"1")
        await (await federation.connect(SCHEDULER)).append([("mcs.dec.a.b", b"end")])

        seen = [each.subject for each in await read_until(everything, b"end")]
        # The first two messages are the attacker's own request and its response.
        assert seen[2:] == ["mcs.dec.a.b"]


async def test_an_auditor_cannot_write_to_the_log_or_to_the_feed_of_decisions(tmp_path):
    async with running_server(tmp_path) as federation:
        scheduler = await federation.connect(SCHEDULER)
        cluster = await federation.connect(CLUSTERS[0])
        await cluster.append([("mcs.obs.cluster1.cluster", b"forged")])
        victim = await federation.attack(OPERATOR)
        await record(victim, "mcs.dec.c1.c2")
        feed = await record(victim, "mcs.dec.>")
        attacker = await federation.attack(AUDITOR)
        consumer = await attacker.client.jetstream().pull_subscribe("mcs.obs.>", OWNED)
        [message] = await consumer.fetch(1, SOON_S)
        before = await read_last_sequences(scheduler)

        for number, subject in enumerate(FORGED):
            # A push consumer delivers only if someone subscribes to exactly its subject.
            await record(attacker, subject)
            push = build_request("OBSERVATIONS", deliver_subject=subject)
            await attacker.ask(f"{API}.CREATE.OBSERVATIONS.push{number}", push)
            for endpoint, data in (
                (subject, b"forged"),
                (message.reply, b"-NAK"),
                (f"{API}.MSG.NEXT.OBSERVATIONS.{OWNED}", b"1"),
                (message.reply, b"+NXT"),
                (f"{API}.INFO.OBSERVATIONS.{OWNED}", b""),
                ("$JS.API.DIRECT.GET.OBSERVATIONS", encode({"seq": 1, "batch": 2})),
                ("$JS.API.STREAM.NAMES", b""),
            ):
                await attacker.client.publish(endpoint, data, reply=subject)
        await attacker.ask(f"{API}.INFO.OBSERVATIONS.{OWNED}")
        for number in range(len(FORGED)):
            info = await attacker.ask(f"{API}.INFO.OBSERVATIONS.push{number}")
            assert not json.loads(info.data).get("push_bound")
        await scheduler.append([("mcs.dec.c1.c2", b"real")])

        assert [each.data for each in await read_until(feed, b"real")] == [b"real"]
        assert await read_last_sequences(scheduler) == [before[0], before[1] + 1]


async def use_up_consumers(jetstream, prefix):
    """Create durable consumers until NATS refuses another one."""
    for number in range(1001):
        try:
            await jetstream.add_consumer(
                "DECISIONS", durable_name=f"{prefix}{number}", mem_storage=True
            )
        except APIError:
            return
    pytest.fail("NATS has no limit on the number of consumers")


@pytest.mark.parametrize("prefix", ["auditor-eve:run-", "run-", "mcs-"])
async def test_mcs_starts_after_an_auditor_has_used_up_all_consumers(
    tmp_path, monkeypatch, caplog, prefix
):
    monkeypatch.setattr("mcs.app.scheduler.freeze_gc", lambda: None)
    monkeypatch.setattr(consumer_upkeep, "_OVERFLOW_INTERVAL_S", 0.5)
    async with running_server(tmp_path) as federation:
        await federation.change(add=[OTHER_AUDITOR])
        victim = (await federation.attack(AUDITOR)).client.jetstream(timeout=SOON_S)
        for name in (OWNED, "offline"):
            await victim.add_consumer("DECISIONS", durable_name=name)
        await use_up_consumers((await federation.attack(OTHER_AUDITOR)).client.jetstream(), prefix)
        cluster = await federation.connect(CLUSTERS[0])
        reader = await cluster.read(Stream.DECISIONS, subject=GLOBAL_DECISIONS)
        assert await reader.next(timeout_s=0.3) == []

        source = LogSource(url=federation.server.url, nats_dir=str(tmp_path), member=SCHEDULER)
        scheduler = asyncio.create_task(
            run_scheduler(source, SchedulerSettings(), ProcessSettings(metrics_port=0))
        )
        try:
            assert await reader.next(timeout_s=SOON_S)
        finally:
            await cancel_until_done(scheduler)

        for name in (OWNED, "offline"):
            assert (await victim.consumer_info("DECISIONS", name)).name == name
        assert f"such as {prefix}" in caplog.text


async def test_no_consumer_is_deleted_while_nats_has_room(tmp_path):
    async with running_server(tmp_path) as federation:
        jetstream = (await federation.attack(AUDITOR)).client.jetstream()
        for number in range(2 * ALLOWANCE):
            await jetstream.add_consumer("DECISIONS", durable_name=f"x{number}", mem_storage=True)
        scheduler = await federation.connect(SCHEDULER)

        await make_room_for_consumers(scheduler.connection, Stream.DECISIONS)

        assert await count_consumers(scheduler.connection, Stream.DECISIONS) == 2 * ALLOWANCE
