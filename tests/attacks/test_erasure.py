"""Erased data is gone from NATS, and the rest of the log can still be verified."""

import asyncio
import sys

import pytest

from mcs.adapters.nats.object_store import JetStreamSnapshots
from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.fork import ProcessFork
from mcs.events.observations import DelegateGone, End, ProxyGone
from mcs.ports import Stream
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import SchedulerSettings
from tests.attacks.federation import CLUSTERS, OPERATOR, SCHEDULER, running_server
from tests.log_builder import World, delegate, node, proxy
from tools.polling import eventually

PERSONAL = "ann@example.com"


async def mcs(federation, *arguments):
    """Run a command as an operator, and return its exit code, stdout and stderr."""
    place = (
        "--nats",
        federation.server.url,
        "--nats-dir",
        str(federation.folder.get_member_path(OPERATOR)),
    )
    process = await asyncio.create_subprocess_exec(
        sys.executable, "-m", "mcs", *arguments, *place, stdout=-1, stderr=-1
    )
    output, errors = await process.communicate()
    return process.returncode, output.decode(), errors.decode()


async def fill(federation):
    """Write the log of a pod that ended with a termination message."""
    world = World()
    world.join("cluster1", node())
    world.proxies("cluster1", proxy("u1", user=PERSONAL))
    agent = await federation.connect(CLUSTERS[0])
    for _, subject, _, data in world.observations:
        await agent.append([(subject, data)])
    return world, agent


@pytest.mark.live
async def test_erased_data_is_gone_from_nats(tmp_path):
    async with running_server(tmp_path) as federation:
        world, agent = await fill(federation)
        log = await federation.connect(SCHEDULER)
        snapshots = JetStreamSnapshots(log.connection)
        scheduler = Scheduler(
            log,
            log,
            SystemClock(),
            SchedulerSettings(),
            draw_id=lambda: "s1",
            snapshots=snapshots,
            fork=ProcessFork(),
            storage=log,
        )
        running = asyncio.create_task(scheduler.run())
        await eventually(lambda: "u1.1" in scheduler.state.ledger.placements)
        before = len(world.observations)
        world.delegates("cluster1", "cluster1", delegate("u1.1", problem=PERSONAL))
        gone = DelegateGone(placement="u1.1", end=End.FAILED, namespace="default", name="d")
        world.delegates("cluster1", "cluster1", gone)
        world.proxies("cluster1", ProxyGone(uid="u1", namespace="default", name="pod-u1"))
        for _, subject, _, data in world.observations[before:]:
            await agent.append([(subject, data)])
        assert PERSONAL.encode() in await everything(log, snapshots)

        code, output, errors = await mcs(federation, "erase", "--confirm", "--by", "bob")
        assert (code, errors) == (0, "")
        assert "Erased. The log begins at decision" in output
        assert PERSONAL.encode() not in await everything(log, snapshots)
        code, output, _ = await mcs(federation, "verify")
        assert code == 0
        assert "Erased: bob erased all events before decision" in output
        running.cancel()


async def everything(log, snapshots):
    """Return all messages of both streams, and all snapshots."""
    found = []
    for stream in Stream:
        info = await log.info(stream)
        found += [await log.get(stream, each) for each in range(info.first, info.last + 1)]
    saved = [await snapshots.load(each) for each in await snapshots.names()]
    return b"".join((*(each.data for each in found if each is not None), *saved))
