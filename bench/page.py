"""Measures the page of ``mcs ui`` on a long log, and on a large federation.

    python -m bench.page [--short] [--events N] [--clusters 100] [--nodes 5000]

The log (``bench.recorded``) is copied to a real nats-server, with a snapshot near its end as a
scheduler stores it. ``mcs ui`` runs as users start it, and is asked over HTTP.

    moment      any moment of the past: its answer; floor: to decode that state and encode it again
    pod         a pod's story; floor: to get its messages from the server
    start       from the start of the process to the first picture of the present
    live        from storing an event to its arrival on a page; floor: its arrival at a bare reader
    100 pages   CPU time of ``mcs ui`` for each change; floor: with one page
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import random
import re
import sys
import time
from collections.abc import AsyncGenerator, Awaitable
from pathlib import Path
from typing import Any, Final, TypeVar

import aiohttp

from bench.observation_writer import ObservationWriter, build_proxy_observed, make_cluster_names
from bench.recorded import Recording, recorded
from bench.report import Report, median, parse_arguments, percentile, print_progress
from bench.shapes import build_node_observed, generate_shapes
from mcs.adapters.nats.event_log import JetStream, connect
from mcs.adapters.nats.object_store import JetStreamSnapshots
from mcs.adapters.nats.streams import apply_streams
from mcs.decisions.cycle_frames import frame_cycle
from mcs.events import subjects
from mcs.events.decisions import SchedulerHeartbeat
from mcs.log.reader import Ends, fold
from mcs.log.snapshot_format import pack
from mcs.log.snapshots import name_of
from mcs.ports import Stored, Stream
from mcs.projections.serialization import dump, restore
from mcs.projections.state import State
from mcs.testing.nats_server import embedded_server

_BATCH: Final = 500  # messages
_PAGE_BYTES: Final = os.sysconf("SC_PAGE_SIZE")
_TICKS: Final = os.sysconf("SC_CLK_TCK")
T = TypeVar("T")
Page = aiohttp.ClientSession


async def copy(log: JetStream, recording: Recording) -> None:
    """Store a recording in the order in which it happened."""
    both = [each for messages in recording.messages.values() for each in messages]
    both.sort(key=lambda each: each.time_ns)
    await store(log, both)


async def store(log: JetStream, messages: list[Stored]) -> None:
    """Store messages in their order, and wait for an answer now and then."""
    for number, each in enumerate(messages, start=1):
        if number % _BATCH and number < len(messages):
            await log.connection.publish(each.subject, each.data)
        else:
            await log.append([(each.subject, each.data)])


async def snapshot(log: JetStream) -> State:
    """Store a snapshot of the log's end, and the cycle after it, which bears it out."""
    state = State()
    await fold(log, state, await Ends.of(log))
    infos = {stream: await log.info(stream) for stream in Stream}
    name = name_of(state.decided.sequence, base=False)
    await JetStreamSnapshots(log.connection).save(name, pack(state, infos, time.time()))
    await log.append(frame_cycle(state, state.term, (SchedulerHeartbeat(),)).messages)
    return state


@contextlib.asynccontextmanager
async def served(url: str) -> AsyncGenerator[tuple[Page, int], None]:
    """A running ``mcs ui``: a client for it, and its process id."""
    command = ["-m", "mcs", "ui", "--nats", url, "--listen", "127.0.0.1:0"]
    process = await asyncio.create_subprocess_exec(
        sys.executable, *command, stdout=asyncio.subprocess.PIPE
    )
    assert process.stdout is not None
    try:
        found = re.search(r"http://\S+", (await process.stdout.readline()).decode())
        assert found is not None, "mcs ui did not start"
        async with aiohttp.ClientSession(found[0], read_bufsize=2**26) as client:
            yield client, process.pid
    finally:
        process.terminate()
        await process.wait()


async def follow(page: Page) -> AsyncGenerator[dict[str, Any], None]:
    """The news that a page gets."""
    async with page.get("/api/live", timeout=aiohttp.ClientTimeout(total=None)) as answer:
        async for line in answer.content:
            if line.startswith(b"data: "):
                yield json.loads(line[6:])


async def timed(work: Awaitable[T]) -> tuple[float, T]:
    """Milliseconds of some work, and its result."""
    began = time.perf_counter()
    result = await work
    return 1000 * (time.perf_counter() - began), result


def cpu_ms(pid: int) -> float:
    """CPU time of a process so far."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return 1000 * (int(fields[11]) + int(fields[12])) / _TICKS


def resident_mib(pid: int) -> float:
    """Memory of a process."""
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * _PAGE_BYTES / 2**20


async def get(page: Page, what: str, **parameters: str) -> Any:
    """An answer of the server."""
    async with page.get(f"/api/{what}", params=parameters) as answer:
        data = await answer.json()
        assert answer.status == 200, data
        return data


async def past(report: Report, recording: Recording, rounds: int) -> None:
    """Measure moments and stories of a long log."""
    chance = random.Random(1)
    async with embedded_server() as server:
        log = await connect(server.url)
        await apply_streams(log)
        print_progress(f"copying {recording.events:,} events to nats-server")
        await copy(log, recording)
        state = await snapshot(log)
        ends = await Ends.of(log)
        began = time.perf_counter()
        async with served(server.url) as (page, pid), contextlib.aclosing(follow(page)) as news:
            await anext(news)
            report.add("start: the present", 1000 * (time.perf_counter() - began), "ms")
            async for each in news:
                if each["read"] == 1:
                    break
            read_s = time.perf_counter() - began
            report.add("start: the whole past", recording.events / read_s, "events/s")
            await news.aclose()
            moments = [
                chance.randrange(ends.observations // 10, ends.observations) for _ in range(rounds)
            ]
            took = [(await timed(get(page, "moment", at=f"obs:{at}")))[0] for at in moments]
            floor = median([(await timed(again(state)))[0] for _ in range(5)])
            report.add("moment: p50", median(took), "ms", floor)
            report.add("moment: p99", percentile(took, 99), "ms", floor)
            await pods(report, log, page, recording, rounds)
            report.add("memory", resident_mib(pid), "MiB")
        await log.close()


async def again(state: State) -> None:
    """The least work for a moment: decode a state and encode it."""
    dump(restore(dump(state)))


async def pods(
    report: Report, log: JetStream, page: Page, recording: Recording, rounds: int
) -> None:
    """Measure the stories of pods, of which one came early, one late …"""
    placed = [each for each in recording.messages[Stream.DECISIONS] if b'"pod.placed"' in each.data]
    took, floors = [], []
    for number in range(rounds):
        stored = placed[len(placed) * (2 * number + 1) // (2 * rounds)]
        event = next(each for each in json.loads(stored.data)["events"] if "placement" in each)
        name = f"{event['namespace']}/{event['name']}"
        story_ms, stories = await timed(get(page, "pod", pod=name))
        floor_ms, _ = await timed(_read(log, stories[0]["events"]))
        took.append(story_ms)
        floors.append(floor_ms)
    report.add("pod: p50", median(took), "ms", median(floors))
    report.add("pod: p99", percentile(took, 99), "ms", median(floors))


async def _read(log: JetStream, events: list[Any]) -> None:
    for each in events:
        assert await log.get(Stream(each["stream"]), each["sequence"]) is not None


async def live(report: Report, clusters: int, nodes: int, rounds: int) -> None:
    """Measure how fast changes come to a page, and what a hundred pages cost."""
    case = f"{clusters} clusters of {nodes:,} nodes"
    async with embedded_server() as server:
        log = await connect(server.url)
        await apply_streams(log)
        written: list[Stored] = []
        feed = ObservationWriter(written.append)
        print_progress(case)
        for name in make_cluster_names(clusters):
            feed.join(name)
            feed.resync(
                name, subjects.CAPACITY, (build_node_observed(number) for number in range(nodes))
            )
            await store(log, written)
            written.clear()
        reader = await log.read(Stream.OBSERVATIONS, after=feed.sequence)
        shape = generate_shapes(1)[0]
        async with served(server.url) as (page, pid), contextlib.aclosing(follow(page)) as news:
            async for each in news:
                if each["read"] == 1 and each["picture"].get("observation") == feed.sequence:
                    break
            feed.resync("c0001", subjects.PROXY, ())

            async def change() -> tuple[float, float]:
                feed.observe("c0001", subjects.PROXY, build_proxy_observed(feed.sequence, shape))
                began = time.perf_counter()
                await store(log, written)
                written.clear()
                while reader.position < feed.sequence:
                    await reader.next()
                bare = time.perf_counter()
                async for each in news:
                    if each["picture"].get("observation") == feed.sequence:
                        break
                return 1000 * (time.perf_counter() - began), 1000 * (bare - began)

            async def cost() -> float:
                before = cpu_ms(pid)
                for _ in range(rounds):
                    await change()
                    await asyncio.sleep(0.1)
                return (cpu_ms(pid) - before) / rounds

            changes = [await change() for _ in range(rounds)]
            took, floors = zip(*changes, strict=True)
            report.add(f"live, {case}: p50", median(took), "ms", median(floors))
            report.add(f"live, {case}: p99", percentile(took, 99), "ms", median(floors))
            one = await cost()
            others = [asyncio.create_task(_watch(page)) for _ in range(99)]
            await asyncio.sleep(2)
            report.add(f"100 pages, {case}: CPU for a change", await cost(), "ms", one)
            for other in others:
                other.cancel()
            await asyncio.gather(*others, return_exceptions=True)
        await reader.close()
        await log.close()


async def _watch(page: Page) -> None:
    async with page.get("/api/live", timeout=aiohttp.ClientTimeout(total=None)) as answer:
        async for _ in answer.content.iter_any():
            pass


def main() -> None:
    """Run the benchmark."""
    options = parse_arguments(__doc__, events=1_000_000, clusters=100, nodes=5000, rounds=50)
    events, clusters, nodes, rounds = (
        options.events,
        options.clusters,
        options.nodes,
        options.rounds,
    )
    if options.short:
        events, clusters, nodes, rounds = 100_000, 10, 500, 10
    report = Report("page")
    asyncio.run(past(report, recorded(events), rounds))
    asyncio.run(live(report, clusters, nodes, rounds))
    report.show()


if __name__ == "__main__":
    main()
