"""Ordinary NATS clients can follow the decisions with the generated accounts and streams."""

import asyncio
import contextlib
import datetime as dt
import json
from pathlib import Path

import pytest
from nats.js.api import ConsumerConfig

from mcs.adapters.nats import consumer_upkeep, idle_consumers
from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.nats.idle_consumers import limit_ephemeral_consumers
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.nats.tolerant_client import cancel_until_done
from mcs.app.log_source import LogSource
from mcs.app.process import ProcessSettings
from mcs.app.scheduler import run_scheduler
from mcs.commands.cli_support.nats_members import update_credentials_folder
from mcs.deployment.nats_accounts import NatsMember, NatsRole, parse_nats_member
from mcs.errors import AppendRejected, McsError
from mcs.install.checks.check import run_checks
from mcs.install.checks.nats import NATS_CHECKS
from mcs.install.nats_facts import collect_nats_facts
from mcs.ports import Stream
from mcs.settings import SchedulerSettings
from mcs.testing.nats_server import NatsServer, embedded_server
from tests.attacks.federation import (
    ADMIN,
    AUDITOR,
    MEMBERS,
    OPERATOR,
    SCHEDULER,
    SOON_S,
    Federation,
    running_server,
)
from tools.polling import eventually, retry
from tools.process.free_ports import reserve_port

pytestmark = pytest.mark.live

DECISIONS = "mcs.dec.>"
HOUR_S = 3600
OLD_FOLDER = Path(__file__).parents[1] / "histories" / "credentials-5ecdc32.json"


async def take(subscription, count):
    return [await subscription.next_msg(SOON_S) for _ in range(count)]


async def check_subscriptions(federation, member):
    """Check every kind of subscription on an empty log."""
    scheduler = await federation.connect(SCHEDULER)
    client = (await federation.attack(member)).client
    jetstream = client.jetstream(timeout=SOON_S)
    owner = f"{member.role}-{member.name}"
    core = await client.subscribe(DECISIONS)
    pushed = [
        await jetstream.subscribe(DECISIONS),
        await jetstream.subscribe(DECISIONS, ordered_consumer=True),
        await jetstream.subscribe(DECISIONS, durable=f"{owner}:push"),
    ]
    pulled = [
        await jetstream.pull_subscribe(DECISIONS, name) for name in (None, "open", f"{owner}:pull")
    ]
    batch = [("mcs.dec.a.b", b"1"), ("mcs.dec.c.b", b"2")]
    last = await scheduler.append(batch, expected_last=0)
    for rejected in (batch, batch[:1]):
        with pytest.raises(AppendRejected):
            await scheduler.append(rejected, expected_last=0)
    await scheduler.append([("mcs.dec._._", b"3")], expected_last=last)

    stored = [*batch, ("mcs.dec._._", b"3")]
    for subscription in (core, *pushed):
        assert [(each.subject, each.data) for each in await take(subscription, 3)] == stored
    for consumer in pulled:
        for expected in stored:
            [message] = await consumer.fetch(1, SOON_S)
            assert (message.subject, message.data) == expected
            await message.ack_sync(SOON_S)
        await eventually(consumer.consumer_info, accept=lambda info: not info.num_ack_pending)


@pytest.mark.parametrize("member", [AUDITOR, OPERATOR], ids=["auditor", "operator"])
async def test_every_kind_of_subscription_gets_exactly_the_stored_decisions(tmp_path, member):
    async with running_server(tmp_path) as federation:
        await check_subscriptions(federation, member)


@pytest.mark.parametrize("has_long_ack_subjects", [False, True])
async def test_subscriptions_work_with_three_servers(tmp_path, has_long_ack_subjects):
    folder = CredentialsFolder(tmp_path / "nats")
    folder.update(dt.datetime.now(dt.UTC), add=MEMBERS)
    routes = [f"127.0.0.1:{reserve_port().port}" for _ in range(3)]
    async with contextlib.AsyncExitStack() as stack:
        servers = []
        for number, route in enumerate(routes):
            config = json.loads((folder.server / "nats.conf").read_text()) | {
                "server_name": f"nats-{number}",
                "jetstream": {"store_dir": str(tmp_path / str(number))},
                "cluster": {"name": "nats", "listen": route},
                "feature_flags": {"js_ack_fc_v2": has_long_ack_subjects},
            }
            config["cluster"]["routes"] = [f"nats://{each}" for each in routes]
            file = folder.server / f"{number}.conf"
            file.write_text(json.dumps(config))
            servers.append(NatsServer(store=folder.server, port=reserve_port().port, config=file))
            await servers[-1].start()
            stack.push_async_callback(servers[-1].stop)
        federation = Federation(folder, stack)
        federation.server = servers[0]
        admin = await federation.connect(ADMIN)
        admin.connection.request_timeout_s = 2
        await retry(lambda: create_or_validate_streams(admin, replicas=3), ignoring=(McsError,))
        info = await admin.connection.client.jsm().stream_info("DECISIONS")
        leader = int(info.cluster.leader.removeprefix("nats-"))
        federation.server = servers[leader - 1]

        await check_subscriptions(federation, AUDITOR)
        # The number of replicas is kept, so the command that `mcs check` suggests is safe.
        corrected = await create_or_validate_streams(admin, change=True)
        assert [each.differences for each in corrected.streams] == [(), ()]


async def test_an_ordered_consumer_reads_a_backlog_that_needs_flow_control(tmp_path):
    async with running_server(tmp_path) as federation:
        scheduler = await federation.connect(SCHEDULER)
        for _ in range(40):
            await scheduler.append([("mcs.dec.a.b", b"x" * 500_000)])
        jetstream = (await federation.attack(AUDITOR)).client.jetstream()
        messages = await take(await jetstream.subscribe(DECISIONS, ordered_consumer=True), 40)
        assert [each.metadata.sequence.stream for each in messages] == list(range(1, 41))


async def test_a_durable_consumer_keeps_its_position_during_a_restart_and_a_trim(tmp_path):
    async def read_one():
        jetstream = (await federation.attack(AUDITOR)).client.jetstream(timeout=SOON_S)
        consumer = await jetstream.pull_subscribe(DECISIONS, "auditor-bob:feed")
        [message] = await consumer.fetch(1, SOON_S)
        await message.ack_sync(SOON_S)
        return message.metadata.sequence.stream

    async with running_server(tmp_path) as federation:
        await (await federation.connect(SCHEDULER)).append([("mcs.dec.a.b", b"")] * 5)
        assert await read_one() == 1
        await federation.server.stop()
        await federation.server.start()
        assert await read_one() == 2
        manager = (await federation.attack(ADMIN)).client.jsm()
        await manager.purge_stream("DECISIONS", seq=5)
        assert await read_one() == 5


async def test_only_durable_consumers_of_readers_outlast_an_idle_hour(tmp_path):
    async with running_server(tmp_path) as federation:
        jetstream = (await federation.attack(AUDITOR)).client.jetstream(timeout=SOON_S)
        for name in ("auditor-bob:feed", "mcs-durable"):
            await jetstream.add_consumer("DECISIONS", durable_name=name)
        await jetstream.add_consumer("DECISIONS", name="brief", inactive_threshold=600)
        # NATS lists 256 consumers at a time.
        for number in range(260):
            config = ConsumerConfig(name=f"leaked{number}", mem_storage=True)
            await jetstream.add_consumer("DECISIONS", config)

        scheduler = await federation.connect(SCHEDULER)
        await limit_ephemeral_consumers(scheduler.connection, Stream.DECISIONS)

        expected = {"auditor-bob:feed": 7 * 24 * HOUR_S, "mcs-durable": HOUR_S, "brief": 600}
        expected |= {f"leaked{number}": HOUR_S for number in range(260)}
        for name, limit_s in expected.items():
            info = await jetstream.consumer_info("DECISIONS", name)
            assert info.config.inactive_threshold == limit_s, name


async def test_the_scheduler_makes_nats_delete_an_abandoned_ephemeral_consumer(
    tmp_path, monkeypatch
):
    monkeypatch.setattr("mcs.app.scheduler.freeze_gc", lambda: None)
    monkeypatch.setattr(consumer_upkeep, "_OVERFLOW_INTERVAL_S", 0.005)
    monkeypatch.setattr(idle_consumers, "EPHEMERAL_IDLE_LIMIT_NS", 500_000_000)
    async with running_server(tmp_path) as federation:
        client = (await federation.attack(AUDITOR)).client
        await client.jetstream().pull_subscribe(DECISIONS, "auditor-bob:feed")
        await client.jetstream().subscribe(DECISIONS)
        await client.close()
        source = LogSource(url=federation.server.url, nats_dir=str(tmp_path), member=SCHEDULER)
        scheduler = asyncio.create_task(
            run_scheduler(source, SchedulerSettings(), ProcessSettings(metrics_port=0))
        )
        manager = (await federation.attack(ADMIN)).client.jsm()

        async def list_foreign_consumers():
            consumers = await manager.consumers_info("DECISIONS")
            return [each.name for each in consumers if not each.name.startswith("mcs-")]

        await eventually(list_foreign_consumers, accept=lambda names: names == ["auditor-bob:feed"])
        await cancel_until_done(scheduler)


def restore_old_accounts(folder):
    """Replace the accounts in the server's configuration with those of an earlier release."""
    file = folder.server / "nats.conf"
    config = json.loads(file.read_text())
    users = {
        parse_nats_member(user["user"]).role: user["user"]
        for account in config["accounts"].values()
        for user in account.get("users", ())
    }
    accounts = json.loads(json.loads(OLD_FOLDER.read_text())["server/nats.conf"])["accounts"]
    for account in accounts.values():
        for user in account.get("users", ()):
            user["user"] = users[parse_nats_member(user["user"]).role]
    file.write_text(json.dumps(config | {"accounts": accounts, "server_tags": ["old"]}))


async def test_the_command_that_mcs_check_suggests_upgrades_an_old_server(tmp_path):
    async def list_remedies():
        source = LogSource(nats_dir=str(folder.path), member=OPERATOR)
        facts, _ = await collect_nats_facts(await federation.connect(OPERATOR), source)
        results = run_checks(NATS_CHECKS, facts, "NATS")
        return [problem.remedy for result in results for problem in result.problems]

    folder = CredentialsFolder(tmp_path)
    port = reserve_port().port
    members = [NatsMember(NatsRole.CLUSTER, "c1"), SCHEDULER, OPERATOR, AUDITOR, ADMIN]
    folder.update(dt.datetime.now(dt.UTC), add=members, server_hosts=["127.0.0.1"], port=port)
    restore_old_accounts(folder)
    async with contextlib.AsyncExitStack() as stack:
        federation = Federation(folder, stack)
        federation.server = await stack.enter_async_context(
            embedded_server(folder.server, port=port, config=folder.server / "nats.conf")
        )
        admin = await federation.connect(ADMIN)
        await create_or_validate_streams(admin)
        assert await list_remedies() == ["mcs nats renew"]
        manager = admin.connection.client.jsm()
        for stream in Stream:
            config = (await manager.stream_info(stream)).config
            config.republish = None
            config.consumer_limits.inactive_threshold = HOUR_S
            await manager.update_stream(config)
        scheduler = await federation.connect(SCHEDULER)
        await limit_ephemeral_consumers(scheduler.connection, Stream.DECISIONS)
        web_ui = await federation.connect(AUDITOR)

        await asyncio.to_thread(update_credentials_folder, folder)

        assert await list_remedies() == []
        await check_subscriptions(federation, AUDITOR)
        assert scheduler.connection.disconnects == 0
        assert (await retry(lambda: web_ui.info(Stream.DECISIONS), ignoring=(McsError,))).last == 3
        info = await manager.consumer_info("DECISIONS", "auditor-bob:pull")
        assert info.config.inactive_threshold == 7 * 24 * HOUR_S
