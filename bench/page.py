"""Benchmark of the web UI (`mcs ui`) on a long log and on a large federation.

    python -m bench.page [--short] [--events N] [--clusters 100] [--nodes 5000] [--pods N]

The log of `bench.recorded` is copied to a real nats-server, with a snapshot near its end. `mcs ui`
runs as a separate process, and the benchmark sends HTTP requests to it. The cases are:

- moment: The latency of a request for the state at a past point in time. The baseline is
  serializing and restoring a state.
- pod: The latency of a request for a pod's history. The baseline is fetching the pod's messages
  from NATS.
- start: The time from the start of the process to the first view of the current state.
- live: The time from storing an event until a browser receives it. The baseline is the time until a
  plain reader of the log receives it.
- 100 pages: The CPU time of `mcs ui` for each change, with 100 connected browsers. The baseline is
  one browser.
- pod table: The latency of a search and of a page of results (see `bench.pod_table`).
"""

from __future__ import annotations

import asyncio
import contextlib
import json
import os
import random
import time
from pathlib import Path
from typing import Any, Final

from bench.observation_writer import ObservationWriter, build_proxy_observed, make_cluster_names
from bench.pod_table import measure_pod_table
from bench.recorded import Recording, load_recording
from bench.report import Report, median, parse_arguments, percentile, print_progress
from bench.shapes import build_node_observed, generate_shapes
from bench.web_client import (
    WebClient,
    discard_updates,
    get,
    measure_ms,
    start_web_ui,
    store,
    stream_updates,
)
from mcs.adapters.nats.event_log import JetStream, connect
from mcs.adapters.nats.object_store import JetStreamSnapshots
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.decisions.cycle_frames import build_cycle_frames
from mcs.events import subjects
from mcs.events.decisions import SchedulerHeartbeat
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold
from mcs.log.snapshot_format import encode_snapshot
from mcs.log.snapshots import format_snapshot_name
from mcs.ports import StoredMessage, Stream
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.projections.state import State
from mcs.testing.nats_server import embedded_server

_PAGE_BYTES: Final = os.sysconf("SC_PAGE_SIZE")
_CLOCK_TICKS_PER_S: Final = os.sysconf("SC_CLK_TCK")


async def copy_recording(log: JetStream, recording: Recording) -> None:
    """Append the messages of both streams to the log, in chronological order."""
    both = [each for messages in recording.messages.values() for each in messages]
    both.sort(key=lambda each: each.time_ns)
    await store(log, both)


async def store_snapshot(log: JetStream) -> State:
    """Store a snapshot of the end of the log, and return its state.

    Readers validate a snapshot against the next cycle, so this also appends a heartbeat cycle.
    """
    state = State()
    await fold(log, state, await StreamPositions.from_log(log))
    infos = {stream: await log.info(stream) for stream in Stream}
    name = format_snapshot_name(state.decided.sequence, base=False)
    await JetStreamSnapshots(log.connection).save(name, encode_snapshot(state, infos, time.time()))
    cycle = build_cycle_frames(state, state.term, (SchedulerHeartbeat(),))
    await log.append(cycle.messages, expected_last=cycle.after)
    return state


def read_cpu_ms(pid: int) -> float:
    """Return the user and system CPU time that a process has used, in milliseconds."""
    # The command name may contain spaces, so count the fields from its closing parenthesis.
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return 1000 * (int(fields[11]) + int(fields[12])) / _CLOCK_TICKS_PER_S


def read_resident_mib(pid: int) -> float:
    """Return the resident memory of a process, in MiB."""
    return int(Path(f"/proc/{pid}/statm").read_text().split()[1]) * _PAGE_BYTES / 2**20


async def measure_history_queries(report: Report, recording: Recording, rounds: int) -> None:
    """Measure the start-up of the web UI, and its queries about the history of a long log."""
    rng = random.Random(1)
    async with embedded_server() as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        print_progress(f"copying {recording.events:,} events to nats-server")
        await copy_recording(log, recording)
        state = await store_snapshot(log)
        ends = await StreamPositions.from_log(log)
        began = time.perf_counter()
        async with (
            start_web_ui(server.url) as (page, pid),
            contextlib.aclosing(stream_updates(page)) as updates,
        ):
            await anext(updates)
            report.add("start: the present", 1000 * (time.perf_counter() - began), "ms")
            # The server reads the past only on demand, as for the range "All" of the timeline.
            await get(page, "line", **{"from": "obs:1"})
            read_s = time.perf_counter() - began
            report.add("start: the whole past", recording.events / read_s, "events/s")
            await updates.aclose()
            sequences = [
                rng.randrange(ends.observations // 10, ends.observations) for _ in range(rounds)
            ]
            latencies_ms = [
                (await measure_ms(get(page, "moment", at=f"obs:{at}")))[0] for at in sequences
            ]
            floor = median([(await measure_ms(round_trip_state(state)))[0] for _ in range(5)])
            report.add("moment: p50", median(latencies_ms), "ms", floor)
            report.add("moment: p99", percentile(latencies_ms, 99), "ms", floor)
            await measure_pod_queries(report, log, page, recording, rounds)
            report.add("memory", read_resident_mib(pid), "MiB")
        await log.close()


async def round_trip_state(state: State) -> None:
    """Serialize, restore and serialize a state, as the baseline for a point-in-time query."""
    serialize_state(deserialize_state(serialize_state(state)))


async def measure_pod_queries(
    report: Report, log: JetStream, page: WebClient, recording: Recording, rounds: int
) -> None:
    """Measure requests for the history of pods that are spread evenly over the log."""
    placed = [each for each in recording.messages[Stream.DECISIONS] if b'"pod.placed"' in each.data]
    latencies_ms, floors = [], []
    for number in range(rounds):
        stored = placed[len(placed) * (2 * number + 1) // (2 * rounds)]
        event = next(each for each in json.loads(stored.data)["events"] if "placement" in each)
        name = f"{event['namespace']}/{event['name']}"
        story_ms, stories = await measure_ms(get(page, "pod", pod=name))
        floor_ms, _ = await measure_ms(_fetch_messages(log, stories[0]["events"]))
        latencies_ms.append(story_ms)
        floors.append(floor_ms)
    report.add("pod: p50", median(latencies_ms), "ms", median(floors))
    report.add("pod: p99", percentile(latencies_ms, 99), "ms", median(floors))


async def _fetch_messages(log: JetStream, events: list[Any]) -> None:
    for each in events:
        assert await log.get(Stream(each["stream"]), each["sequence"]) is not None


async def measure_live_updates(report: Report, clusters: int, nodes: int, rounds: int) -> None:
    """Measure the latency of live updates, and their CPU cost with 100 connected browsers."""
    case = f"{clusters} clusters of {nodes:,} nodes"
    async with embedded_server() as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        written: list[StoredMessage] = []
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
        async with (
            start_web_ui(server.url) as (page, pid),
            contextlib.aclosing(stream_updates(page)) as updates,
        ):
            async for each in updates:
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
                async for each in updates:
                    if each["picture"].get("observation") == feed.sequence:
                        break
                return 1000 * (time.perf_counter() - began), 1000 * (bare - began)

            async def cost() -> float:
                before = read_cpu_ms(pid)
                for _ in range(rounds):
                    await change()
                    await asyncio.sleep(0.1)
                return (read_cpu_ms(pid) - before) / rounds

            changes = [await change() for _ in range(rounds)]
            latencies_ms, floors = zip(*changes, strict=True)
            report.add(f"live, {case}: p50", median(latencies_ms), "ms", median(floors))
            report.add(f"live, {case}: p99", percentile(latencies_ms, 99), "ms", median(floors))
            one = await cost()
            others = [asyncio.create_task(discard_updates(page)) for _ in range(99)]
            await asyncio.sleep(2)
            report.add(f"100 pages, {case}: CPU for a change", await cost(), "ms", one)
            for other in others:
                other.cancel()
            await asyncio.gather(*others, return_exceptions=True)
        await reader.close()
        await log.close()


def main() -> None:
    """Run the benchmark."""
    options = parse_arguments(
        __doc__, events=1_000_000, clusters=100, nodes=5000, pods=100_000, rounds=50
    )
    events, clusters, nodes, rounds = (
        options.events,
        options.clusters,
        options.nodes,
        options.rounds,
    )
    if options.short:
        events, clusters, nodes, rounds = 100_000, 10, 500, 10
    report = Report("page")
    asyncio.run(measure_history_queries(report, load_recording(events), rounds))
    asyncio.run(measure_live_updates(report, clusters, nodes, rounds))
    asyncio.run(measure_pod_table(report, options.pods, rounds))
    report.show()


if __name__ == "__main__":
    main()
