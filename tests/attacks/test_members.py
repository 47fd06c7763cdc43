"""Members join, leave and misbehave while the other members keep working."""

import asyncio
import contextlib
import json

import nats.errors
import pytest

from mcs.adapters.nats.credentials import NatsCredentials
from mcs.adapters.nats.event_log import connect
from mcs.deployment.nats_accounts import (
    MAX_CONNECTIONS,
    MAX_PAYLOAD,
    MAX_SUBSCRIPTIONS,
    NatsMember,
    NatsRole,
)
from mcs.errors import BadSettings, Unavailable
from mcs.ports import Stream
from tests.attacks.federation import CLUSTERS, SCHEDULER, SOON_S, running_server
from tools.polling import eventually

pytestmark = pytest.mark.live

NEW = NatsMember(NatsRole.CLUSTER, "cluster4")


async def test_neither_an_anonymous_client_nor_an_agent_can_forge_a_decision(tmp_path):
    """A forged `pod.placed` could run any pod in any target."""
    async with running_server(tmp_path) as federation:
        scheduler = await federation.connect(SCHEDULER)
        ca = federation.credentials(CLUSTERS[0]).tls_ca
        with pytest.raises(BadSettings):
            await connect(federation.server.url, credentials=NatsCredentials(tls_ca=ca))
        member = await federation.connect(CLUSTERS[0])
        with pytest.raises(Unavailable):
            await member.append([("mcs.dec.cluster2.cluster1", b"forged")])

        assert (await scheduler.info(Stream.DECISIONS)).last == 0


async def test_a_nats_user_without_read_permission_logs_a_warning(tmp_path, caplog):
    """The warning is delayed, because a server that has just started does not respond either."""
    async with running_server(tmp_path) as federation:
        member = await federation.connect(CLUSTERS[0])
        await member.read(Stream.DECISIONS)
        warnings = await eventually(
            lambda: [each for each in caplog.records if each.levelname == "WARNING"]
        )

    assert "cannot read stream DECISIONS: " in warnings[0].getMessage()
    assert "has no responders" in warnings[0].getMessage()


async def test_message_headers_that_imitate_a_nats_status_do_not_hide_the_message(tmp_path):
    """Each cluster reads the last report about its delegates, whichever member wrote it."""
    async with running_server(tmp_path) as federation:
        attacker = await federation.attack(CLUSTERS[1])
        log = await federation.connect(CLUSTERS[0])
        subject = "mcs.obs.cluster2.delegate.cluster1"
        forged = (b" 503", b" 404 \xff", b" 100", b"\r\nNats-Sequence: 9")
        for number, status in enumerate(forged, start=1):
            header = b"NATS/1.0" + status + b"\r\n\r\n"
            line = f"HPUB {subject} {len(header)} {len(header)}\r\n".encode()
            await attacker.client._send_command(line + header + b"\r\n")
            await attacker.client.flush()
            await eventually(
                lambda: log.info(Stream.OBSERVATIONS),
                accept=lambda info, number=number: info.last >= number,
            )

            last = await log.last(Stream.OBSERVATIONS, "mcs.obs.*.delegate.cluster1")
            assert (last.sequence, last.subject, last.data) == (number, subject, b"")
            assert await log.get(Stream.OBSERVATIONS, number, subject) == last


async def test_adding_a_cluster_to_a_running_nats_server_disconnects_no_other_user(tmp_path):
    async with running_server(tmp_path) as federation:
        logs = [await federation.connect(member) for member in (*CLUSTERS, SCHEDULER)]
        reader = await logs[0].read(Stream.OBSERVATIONS, subject="mcs.obs.*.cluster")
        with pytest.raises(BadSettings):
            await federation.connect(NEW)
        appended = []

        async def work():
            while True:
                # Nothing was sent in this case, and an agent would retry.
                with contextlib.suppress(Unavailable):
                    message = "mcs.obs.cluster2.cluster", b"works on"
                    appended.append(await logs[1].append([message]))

        working = asyncio.create_task(work())
        await federation.change(add=[NEW])
        new = await federation.connect(NEW)
        last = await new.append([("mcs.obs.cluster4.cluster", b"joined")])
        working.cancel()

        found = []
        async with asyncio.timeout(SOON_S):
            while not found or found[-1] < last:
                found += [stored.sequence for stored in await reader.next()]
        assert found[:last] == list(range(1, last + 1))
        assert set(appended) < set(found)
        assert [log.disconnects for log in logs] == [0, 0, 0, 0]


async def test_removing_a_nats_user_disconnects_only_that_user(tmp_path):
    async with running_server(tmp_path) as federation:
        others = [await federation.connect(member) for member in (CLUSTERS[0], SCHEDULER)]
        removed = await federation.attack(CLUSTERS[1])
        await federation.change(remove=[CLUSTERS[1]])
        async with asyncio.timeout(SOON_S):
            await removed.disconnected.wait()

        with pytest.raises(BadSettings):
            await federation.connect(CLUSTERS[1])
        await others[0].append([("mcs.obs.cluster1.cluster", b"works on")])
        assert [log.disconnects for log in others] == [0, 0]


async def test_a_flood_of_messages_from_one_nats_user_does_not_block_other_users(tmp_path):
    """Each account has limits on connections, subscriptions and payloads.

    Consumers have no such limit, so the server must serve the other members despite a flood of
    them.
    """
    async with running_server(tmp_path) as federation:
        scheduler, second = [await federation.connect(each) for each in (SCHEDULER, CLUSTERS[1])]
        flood = [await federation.attack(CLUSTERS[0]) for _ in range(MAX_CONNECTIONS)]
        with pytest.raises(nats.errors.Error):
            await federation.attack(CLUSTERS[0])
        with pytest.raises(Unavailable, match="accepts no more connections with these credentials"):
            await connect(federation.server.url, credentials=federation.credentials(CLUSTERS[0]))
        for number in range(MAX_SUBSCRIPTIONS + 1):
            await flood[0].client.subscribe(f"x.{number}")
        async with asyncio.timeout(SOON_S):
            await flood[0].disconnected.wait()
        assert flood[1].client.max_payload == MAX_PAYLOAD
        create = "$JS.API.CONSUMER.CREATE.OBSERVATIONS"
        for number in range(300):
            config = {"name": f"mcs-x{number}", "filter_subject": "mcs.obs.*.cluster"}
            request = json.dumps({"stream_name": "OBSERVATIONS", "config": config}).encode()
            inbox = flood[1].client.new_inbox()
            await flood[1].client.publish(
                f"{create}.mcs-x{number}.mcs.obs.*.cluster", request, reply=inbox
            )

        await second.append([("mcs.obs.cluster2.cluster", b"works on")])
        reader = await scheduler.read(Stream.OBSERVATIONS)
        assert [stored.data for stored in await reader.next(timeout_s=SOON_S)] == [b"works on"]
        assert [log.disconnects for log in (scheduler, second)] == [0, 0]
