"""Commands and readers on a log that a scheduler trimmed, in a real nats-server."""

import asyncio
import contextlib
import json

import nats
import pytest
from click.testing import CliRunner

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.object_store import JetStreamSnapshots
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.fork import ProcessFork
from mcs.cli import mcs_group
from mcs.events.decisions import Policy
from mcs.events.observations import Phase
from mcs.ports import Stream
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import SchedulerSettings
from tests.log_builder import delegate, node, proxy
from tests.stream_backup import back_up, restore
from tests.support.live_agents import Live
from tools.polling import eventually
from tools.servers.nats import NatsServer

pytestmark = pytest.mark.live

SETTINGS = SchedulerSettings(
    silence_s=0.2, mark_s=0.1, keep_s=2.0, trim_every_s=0.2, policy=Policy(compact_every_s=1)
)


@contextlib.asynccontextmanager
async def trimmed(folder):
    """Start a server with a trimmed log, one running pod and one pending pod."""
    server = NatsServer(folder)
    await server.start()
    log = await connect(server.url)
    await create_or_validate_streams(log)
    scheduler = Scheduler(
        log,
        log,
        SystemClock(),
        SETTINGS,
        draw_id=lambda: "id",
        snapshots=JetStreamSnapshots(log.connection),
        fork=ProcessFork(),
        storage=log,
    )
    running = asyncio.create_task(scheduler.run())
    try:
        agents = Live(log)
        await agents.joins("c1", node(cpu=1000))
        agents.proxies("c1", proxy("u1"), proxy("u2", cpu=5000))
        await agents.send()

        async def placed():
            return "u1.1" in scheduler.state.ledger.placements

        await eventually(placed)
        agents.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))
        await agents.send()
        yield server, log, running
    finally:
        running.cancel()
        await asyncio.gather(running, return_exceptions=True)
        await log.close()
        server.close()


async def mcs(*words):
    """The output of a command that succeeds."""
    result = await asyncio.to_thread(CliRunner().invoke, mcs_group, words)
    assert result.exit_code == 0, (result.output, result.exception)
    return result.stdout


async def test_mcs_commands_still_work_on_a_trimmed_log(tmp_path):
    async with trimmed(tmp_path / "nats") as (server, log, scheduler):
        quiet = await log.read(Stream.OBSERVATIONS, subject="mcs.obs.c1.cluster")
        assert len(await quiet.next()) == 1

        async def begins_later():
            return (await log.info(Stream.OBSERVATIONS)).first > 20

        await eventually(begins_later)
        server.stop()
        await server.start()
        assert await quiet.next(timeout_s=3) == [], "it had read all that was trimmed"
        scheduler.cancel()  # it would trim on while a command reads
        here = ("--nats", server.url)
        for source in (here, ("--log", str(tmp_path / "export"))):
            if source is not here:
                await mcs("export", *here, str(tmp_path / "export"))
            status = json.loads(await mcs("status", *source, "--json"))
            assert [row["name"] for row in status["waiting"]] == ["pod-u2"]
            assert [row["count"] for row in status["running"]] == [1]
            verified = json.loads(await mcs("verify", *source, "--json"))
            assert verified["verdict"] == "clean"
            assert verified["heads"][0] > 1
            assert "Trimmed: the log begins at decision" in await mcs("verify", *source)
            assert "default/pod-u2" in await mcs("why", *source, "default/pod-u2")
            assert "default/pod-u1" in await mcs("why", *source, "default/pod-u1")
            assert "restated default/pod-u1" in await mcs("log", *source, "--all")
        await mcs("replay", *here, "--follow", "--speed", "10000")


async def test_a_backup_of_a_trimmed_log_needs_the_snapshots(tmp_path):
    """The procedure in docs/administration/backup.md backs up these three streams."""
    async with trimmed(tmp_path / "nats") as (server, log, scheduler):

        async def begins_later():
            return (await log.info(Stream.DECISIONS)).first > 1

        await eventually(begins_later)
        scheduler.cancel()
        await asyncio.wait({scheduler})
        known = json.loads(await mcs("status", "--nats", server.url, "--json"))
        names = (*Stream, "OBJ_mcs-snapshots")
        connection = await nats.connect(server.url)
        backups = {name: await back_up(connection, name) for name in names}
        await connection.close()

    another = NatsServer(tmp_path / "another")
    await another.start()
    connection = await nats.connect(another.url)
    for name in Stream:
        await restore(connection, name, backups.pop(name))
    status = ("status", "--nats", another.url, "--json")
    refused = await asyncio.to_thread(CliRunner().invoke, mcs_group, status)
    assert "the log was trimmed" in str(refused.exception)
    for name, backup in backups.items():
        await restore(connection, name, backup)
    await connection.close()

    assert json.loads(await mcs(*status))["digest"] == known["digest"]
    await mcs("verify", "--nats", another.url)
    another.close()
