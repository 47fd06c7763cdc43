"""A release takes over a real NATS server from this version, which has held that release's schema.

For the same steps with agents and pods, see `tests/control_planes/test_upgrades.py`.
"""

import asyncio
import json
import os
import sys
import time

import pytest

import mcs
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.process.source_commit import identify_build
from mcs.events import SCHEMA, codec
from mcs.events.decisions import PodPlaced
from mcs.log.name_index import SHARDS
from mcs.log.ranges import read_message_range
from mcs.ports import Stream
from tests.log_builder import node, proxy
from tests.support.live_agents import Live
from tests.support.releases import HELD_SCHEMAS, RELEASE_BY_SCHEMA, extract_release, run_python
from tools.aging.history import HistoryWriter, LogAge, write_history_to_nats
from tools.polling import eventually
from tools.process.processes import Process
from tools.servers.nats import NatsServer

pytestmark = [pytest.mark.live, pytest.mark.needs("git")]

THIS = {}
# This program saves a snapshot as if the last message in the store were old.
SAVE_LATER = """
import asyncio, sys
from mcs.adapters.nats import event_log, object_store

async def save():
    object_store._ORPHAN_AGE_NS = 0
    log = await event_log.connect(sys.argv[1])
    await object_store.JetStreamSnapshots(log.connection).save("later", b"")
    await log.close()

asyncio.run(save())
"""


class Site:
    """A NATS server with an old log, on which schedulers of several versions take turns."""

    def __init__(self, folder, schema):
        self.folder = folder
        self.schema = schema
        self.server = NatsServer(folder / "nats")
        self.schedulers = []

    async def __aenter__(self):
        await self.server.start()
        self.log = await connect(self.server.url)
        await create_or_validate_streams(self.log)
        age = LogAge(hours=6, heartbeat_s=60, pods_per_hour=10, schema=self.schema)
        writer = HistoryWriter({"old": "uid-old"}, age, end_s=time.time())
        await write_history_to_nats(self.log, writer)
        self.agents = Live(self.log)
        await self.agents.joins("c1", node(cpu=1_000_000))
        return self

    async def __aexit__(self, *_):
        for scheduler in self.schedulers:
            scheduler.kill()
        await self.log.close()
        self.server.close()

    async def take_over(self, version, *options):
        """Kill the active scheduler, start another one, and wait until it has placed a pod."""
        for scheduler in self.schedulers:
            scheduler.kill()
        name = f"scheduler-{len(self.schedulers)}"
        path = self.folder / f"{name}.log"
        command = [sys.executable, "-m", "mcs", "scheduler", "--nats", self.server.url, *options]
        scheduler = Process(
            name,
            command,
            log=path,
            ready=lambda: "active: " in path.read_text(),
            environment=version,
        )
        self.schedulers.append(scheduler)
        await scheduler.start()
        before = (await self.log.info(Stream.DECISIONS)).last
        self.agents.proxies("c1", proxy(name, cpu=100))
        await self.agents.send()
        await eventually(lambda: self._has_placed(name, before))
        return path.read_text()

    async def _has_placed(self, uid, after):
        last = (await self.log.info(Stream.DECISIONS)).last
        found = read_message_range(self.log, Stream.DECISIONS, after=after, upto=last)
        frames = [codec.decode_decision(each.subject, each.data)[0] async for each in found]
        events = [event for frame in frames for event in frame.events]
        return any(isinstance(event, PodPlaced) and event.uid == uid for event in events)

    async def run(self, version, *arguments):
        environment = {"MCS_NATS": self.server.url, "KUBECONFIG": os.devnull, **version}
        return await asyncio.to_thread(run_python, environment, "-m", "mcs", *arguments)

    async def succeed(self, version, *arguments):
        done = await self.run(version, *arguments)
        assert done.returncode == 0, done.stdout + done.stderr
        return done.stdout

    async def erase(self):
        """Trim the log now, as the scheduler does two to three days after an upgrade."""
        before = (await self.log.info(Stream.DECISIONS)).last
        await self.succeed(THIS, "erase", "--confirm")
        assert (await self.log.info(Stream.DECISIONS)).first > before

    async def read_scheduler_version(self):
        return json.loads(await self.succeed(THIS, "version", "-o", "json"))["scheduler"]


@pytest.mark.parametrize("schema", HELD_SCHEMAS)
async def test_the_release_continues_after_a_trim_and_a_failover(
    schema, tmp_path, tmp_path_factory
):
    release = extract_release(RELEASE_BY_SCHEMA[schema], tmp_path_factory)
    build = identify_build(mcs.__version__)
    async with Site(tmp_path, schema) as site:
        await site.take_over(release)
        assert not (await site.read_scheduler_version())["holds_schema"]
        await site.take_over(THIS, f"--hold-schema={schema}")
        output = await site.take_over(THIS, f"--hold-schema={schema}")
        assert f"starting mcs {build}" in output
        await site.erase()

        version = await site.run(THIS, "version")
        assert f"Scheduler:  {build} (schema {schema} held, " in version.stdout
        assert "You can roll back" in version.stderr
        # The release must not mistake the name index for a snapshot.
        await eventually(lambda: site.log.snapshots.name_index.load(SHARDS - 1))
        await site.succeed(THIS, "export", tmp_path / "export")
        await site.succeed(release, "verify", "--log", tmp_path / "export")
        # The pod template may keep the variable, and the release must ignore it.
        output = await site.take_over(release | {"MCS_HOLD_SCHEMA": str(schema)})
        assert "is skipped" not in output
        for version in (release, THIS):
            await site.succeed(version, "verify")

        # The release cannot erase names from the index, so it must delete the whole index.
        done = await asyncio.to_thread(run_python, release, "-c", SAVE_LATER, site.server.url)
        assert done.returncode == 0, done.stderr
        assert not await site.log.snapshots.name_index.load(0)


@pytest.mark.soak
async def test_a_hold_reopens_the_way_back_after_a_trim_has_closed_it(tmp_path, tmp_path_factory):
    release = extract_release(RELEASE_BY_SCHEMA[20], tmp_path_factory)
    async with Site(tmp_path, 20) as site:
        assert f"activated event schema {SCHEMA} instead" in await site.take_over(THIS)
        await site.erase()
        assert "written by a newer mcs" in (await site.run(release, "status")).stderr

        await site.take_over(THIS, "--hold-schema=20")
        assert not (await site.read_scheduler_version())["can_roll_back"]
        await site.erase()

        assert (await site.read_scheduler_version())["can_roll_back"]
        await site.take_over(release)
        for version in (release, THIS):
            verified = await site.run(version, "verify", "-o", "json")
            assert json.loads(verified.stdout)["differences"] == []
            assert verified.returncode == 8, (
                "the cycles after a return to a schema are not recomputed"
            )
