"""Tests of real schedulers on a real nats-server, which are killed, paused or kept busy."""

import asyncio
import re
import signal
import sys
import time

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.object_store import JetStreamSnapshots
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.events import codec
from mcs.events.decisions import PodPlaced, SchedulerClaimed
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold
from mcs.log.snapshot_format import decode_snapshot
from mcs.ports import Stream
from mcs.projections.listeners import CycleListener
from mcs.projections.state import State
from tests.log_builder import node, proxy
from tests.support.live_agents import Live
from tools.polling import eventually
from tools.process.processes import Process
from tools.servers.nats import NatsServer
from tools.servers.nats_credentials import FederationCredentials

pytestmark = pytest.mark.live

# This program is `mcs`, except that a cycle computes for as long as the file `BUSY` exists.
BUSY_PROGRAM = """
import os
from mcs.__main__ import main
from mcs.scheduler import scheduler

def decide_slowly(state, decide=scheduler.decide):
    while os.path.exists(BUSY):
        sum(number * number for number in range(500_000))
    return decide(state)

scheduler.decide = decide_slowly
main()
"""


class Schedulers:
    """Several processes of `mcs scheduler`."""

    def __init__(self, folder, url, *flags):
        self.folder, self.url, self.flags = folder, url, flags
        self.processes = {}

    def spawn(self, name, program=("-m", "mcs")):
        log = self.folder / f"{name}.log"
        command = [sys.executable, *program, "scheduler", "--nats", self.url, *self.flags]
        process = Process(name, command, log=log, ready=lambda: "folded " in log.read_text())
        process.spawn()
        self.processes[name] = process
        return process

    async def active(self):
        """Return the active scheduler; None during a takeover."""
        found = [process for process in self.processes.values() if is_active(process)]
        return found[0] if len(found) == 1 else None

    def close(self):
        for process in self.processes.values():
            process.kill()


async def decided(log, kind):
    last = (await log.info(Stream.DECISIONS)).last
    reader = await log.read(Stream.DECISIONS)
    found, at = [], 0
    while at < last:
        for m in await reader.next():
            at = m.sequence
            frame, _ = codec.decode_decision(m.subject, m.data)
            found += [(m, event) for event in frame.events if isinstance(event, kind)]
    await reader.close()
    return found


async def verified(log):
    """Fold the whole log, and check the state digests (I3) and that no pod is placed twice (I1)."""
    cycles = []

    def before_cycle(state, frame):
        assert (frame.state_digest, frame.observations_digest) == (
            state.digest(),
            state.observed.digest,
        )
        cycles.append(frame.cycle)

    state = State(CycleListener(before_cycle))
    await fold(log, state, await StreamPositions.from_log(log))
    placements = [event.placement for _, event in await decided(log, PodPlaced)]
    assert len(placements) == len(set(placements))
    assert len(cycles) > 3
    return state


async def test_a_killed_scheduler_is_replaced_and_a_paused_scheduler_steps_down(tmp_path, capsys):
    server = NatsServer(tmp_path / "nats")
    schedulers = Schedulers(tmp_path, server.url, "--snapshot-every", "1")
    try:
        await server.start()
        log = await connect(server.url)
        await create_or_validate_streams(log)
        agents = Live(log)
        await agents.joins("c1", node(cpu=1_000_000))
        first = schedulers.spawn("s1")

        async def terms():
            return [event.term for _, event in await decided(log, SchedulerClaimed)]

        async def placed(count):
            names = [event.name for _, event in await decided(log, PodPlaced)]
            return len(names) == count

        await eventually(terms)
        for name in ("s2", "s3"):
            process = schedulers.spawn(name)
            await process.wait_ready()
        agents.proxies("c1", proxy("u1"))
        await agents.send()
        await eventually(lambda: placed(1))

        began = time.monotonic()
        first.kill()
        agents.proxies("c1", proxy("u2"))
        await agents.send()
        await eventually(lambda: placed(2))
        took_s = time.monotonic() - began
        claims = await decided(log, SchedulerClaimed)
        gap_s = await silence(log, claims[1][0].sequence)
        with capsys.disabled():
            sys.stdout.write(
                f"\n  kill -9 to the next decision: {took_s:.2f} s ({gap_s:.2f} s of silence)\n"
            )
        # On a busy machine, the active scheduler may stall for two seconds by itself.
        assert one_after_the_other(await terms(), at_least=2)

        second = await eventually(schedulers.active)
        second.pause()
        agents.proxies("c1", proxy("u3"))
        await agents.send()
        await eventually(lambda: placed(3))
        second.resume()
        await eventually(lambda: deposed(second))
        third = await eventually(schedulers.active)
        assert one_after_the_other(await terms(), at_least=3)

        # The former leader has rebuilt its state, so it can take over again.
        third.kill()
        agents.proxies("c1", proxy("u4"))
        await agents.send()
        await eventually(lambda: placed(4))

        assert one_after_the_other(await terms(), at_least=4)
        assert second.log.read_text().count("active: term") >= 2
        state = await verified(log)
        assert len(state.ledger.placements) == 4
        await last_snapshot_fits(log)
        await log.close()
    finally:
        for process in schedulers.processes.values():
            if process.running:
                process._child.send_signal(signal.SIGCONT)
        schedulers.close()
        server.close()


async def test_a_scheduler_that_blocks_its_event_loop_keeps_its_term_until_it_is_paused(tmp_path):
    users, busy = FederationCredentials(tmp_path / "users", ["c1"]), tmp_path / "busy"
    server = NatsServer(tmp_path / "nats", configuration=users.configuration())
    schedulers = Schedulers(tmp_path, server.url, "--nats-dir", str(tmp_path / "users"))
    signals = []
    try:
        await server.start()
        log = await connect(server.url, credentials=users.credentials)
        await create_or_validate_streams(log)
        await log.subscribe("mcs.ctl._scheduler._standby.*", lambda *each: signals.append(each))
        agents = Live(log)
        await agents.joins("c1", node(cpu=1_000_000))
        first = schedulers.spawn("s1", ("-c", f"BUSY = {str(busy)!r}{BUSY_PROGRAM}"))
        await eventually(schedulers.active)
        second = schedulers.spawn("s2")
        await second.wait_ready()

        busy.touch()
        agents.proxies("c1", proxy("u1"))
        await agents.send()
        # Sending this many signals takes more than twice the standby's timeout.
        await eventually(lambda: len(signals) > 16)
        busy.unlink()
        await eventually(lambda: decided(log, PodPlaced))
        assert len(await decided(log, SchedulerClaimed)) == 1

        busy.touch()
        signals.clear()
        await eventually(lambda: len(signals) > 2)
        first.pause()
        await eventually(lambda: is_active(second))
        busy.unlink()
        first.resume()
        await eventually(lambda: deposed(first))

        first._child.terminate()
        assert await asyncio.to_thread(first._child.wait, 30) == 0
        assert not re.search("violation|Traceback", first.log.read_text(), re.IGNORECASE)
        await log.close()
    finally:
        schedulers.close()
        server.close()


def one_after_the_other(terms, *, at_least):
    return terms == list(range(1, len(terms) + 1)) and len(terms) >= at_least


async def silence(log, sequence):
    """Return the seconds between a decision and the one before it, by the server's clock."""
    after, before = [await log.get(Stream.DECISIONS, sequence - back) for back in (0, 1)]
    return (after.time_ns - before.time_ns) / 1e9


def is_active(process):
    """Return whether a scheduler runs, and its log has no lost leadership after the last claim."""
    changes = re.findall(r"active: term|leadership lost:", process.log.read_text())
    return bool(changes) and process.running and changes[-1] != "leadership lost:"


async def deposed(process):
    text = process.log.read_text()
    return "leadership lost:" in text and "folded" in text.rpartition("leadership lost:")[2]


async def last_snapshot_fits(log):
    store = JetStreamSnapshots(log.connection)
    names = await eventually(store.names)
    head, state = decode_snapshot(await store.load(names[0]))
    stored = await log.get(Stream.DECISIONS, head.decided.sequence + 1)
    frame, _ = codec.decode_decision(stored.subject, stored.data)
    assert (frame.state_digest, frame.observations_digest) == (
        state.digest(),
        state.observed.digest,
    )
