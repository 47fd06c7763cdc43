"""Benchmark of a scheduler's start from a snapshot and the messages after it.

    python -m bench.startup [--short] [--tail 100000] [--pods 15000]

The log comes from `bench.recorded`, and the snapshot is taken about `--tail` events before its end.
Folding is measured in CPU time on the in-memory log. Saving and loading are measured in wall time
on a real nats-server. The benchmark also measures the snapshot of a large state with `--pods` pods.
"""

from __future__ import annotations

import asyncio
import contextlib
import gc
import time
import zlib
from collections.abc import Callable
from typing import TypeVar

from bench.recorded import _CLUSTERS, Recording, _EventGenerator, _RecordingWriter, load_recording
from bench.replay import measure_decoding
from bench.report import Report, median, parse_arguments, print_progress
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.object_store import JetStreamSnapshots
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.process.clock import SystemClock
from mcs.events import codec
from mcs.events.frames import DecisionFrame
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold
from mcs.log.snapshot_format import decode_snapshot, encode_snapshot
from mcs.log.snapshots import load_newest_snapshot
from mcs.ports import EventLog, Stream, StreamInfo
from mcs.projections.listeners import CycleListener
from mcs.projections.state import State
from mcs.testing.nats_server import embedded_server
from mcs.testing.snapshots import MemorySnapshots

T = TypeVar("T")
_MIB = 1 << 20


class _SnapshotTaken(Exception):
    """A signal that stops the fold once the snapshot has been taken."""


def measure_seconds(
    work: Callable[[], T], clock: Callable[[], float] = time.process_time
) -> tuple[float, T]:
    """Call `work`, and return its duration in seconds and its result."""
    gc.collect()
    began = clock()
    result = work()
    return clock() - began, result


async def fetch_stream_infos(log: EventLog) -> dict[Stream, StreamInfo]:
    """Return the current `StreamInfo` of both streams."""
    return {stream: await log.info(stream) for stream in Stream}


async def take_snapshot_before_tail(recording: Recording, tail: int) -> tuple[bytes, Recording]:
    """Return a snapshot from about `tail` events before the end, and the messages after it."""
    log = recording.to_broker().connect()
    infos, ends = await fetch_stream_infos(log), await StreamPositions.from_log(log)
    total = sum(len(messages) for messages in recording.messages.values())
    snapshot_position = total - int(total * tail / recording.events)
    taken: list[bytes] = []

    def before_cycle(state: State, _: DecisionFrame) -> None:
        if state.position >= snapshot_position:
            taken.append(encode_snapshot(state, infos, time.time()))
            raise _SnapshotTaken

    with contextlib.suppress(_SnapshotTaken):
        await fold(log, State(CycleListener(before_cycle)), ends)
    head, _ = decode_snapshot(taken[0])
    rest = Recording()
    rest.messages = {
        Stream.DECISIONS: recording.messages[Stream.DECISIONS][head.decided.sequence :],
        Stream.OBSERVATIONS: recording.messages[Stream.OBSERVATIONS][head.observed.sequence :],
    }
    rest.events = sum(_count_events_per_frame(rest))
    return taken[0], rest


def _count_events_per_frame(recording: Recording) -> list[int]:
    observed = recording.messages[Stream.OBSERVATIONS]
    decided = recording.messages[Stream.DECISIONS]
    return [
        *(len(codec.decode_observation(m.subject, m.data)[0].events) for m in observed),
        *(len(codec.decode_decision(m.subject, m.data)[0].events) for m in decided),
    ]


async def measure_start(recording: Recording, packed: bytes) -> tuple[float, float]:
    """Return the CPU seconds for restoring the snapshot, and for folding the messages after it."""
    log = recording.to_broker().connect()
    infos, ends = await fetch_stream_infos(log), await StreamPositions.from_log(log)
    snapshots = MemorySnapshots({"a": packed})
    gc.collect()
    began = time.process_time()
    begun = await load_newest_snapshot(snapshots, log, SystemClock(), infos)
    taken = time.process_time()
    assert begun.state.position > 0, begun.origin
    await fold(log, begun.state, ends)
    return taken - began, time.process_time() - taken


def build_large_state(pods: int) -> State:
    """Return the state of a federation with at least this many running delegates."""
    print_progress(f"placing {pods:,} pods")
    writer = _RecordingWriter(seed=4)
    federation = _EventGenerator(writer)
    while len(writer.state.ledger.placements) < pods:
        federation._add_proxies(writer.rng.choice(_CLUSTERS), 250)  # noqa: SLF001
        federation._start_delegates(writer.cycle())  # noqa: SLF001
    return writer.state


async def measure_storage(report: Report, case: str, packed: bytes) -> None:
    """Measure how long it takes to save a snapshot to a real nats-server, and to load it."""
    async with embedded_server() as server:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        store = JetStreamSnapshots(log.connection)
        began = time.perf_counter()
        await store.save("a", packed)
        saved = time.perf_counter()
        assert await store.load("a") == packed
        loaded = time.perf_counter()
        await log.close()
    report.add(f"{case}: save in NATS", (saved - began) * 1e3, "ms")
    report.add(f"{case}: load from NATS", (loaded - saved) * 1e3, "ms")


def measure_snapshot(report: Report, case: str, state: State) -> bytes:
    """Report the size of a state's snapshot and the time to write and restore it, and return it.

    A scheduler writes snapshots in a forked process. `bench.scale` measures the pause of that fork.
    """
    infos = {stream: StreamInfo(1, 1, "bench") for stream in Stream}
    writing = [measure_seconds(lambda: encode_snapshot(state, infos, 0.0)) for _ in range(3)]
    packed = writing[-1][1]
    compressed = zlib.compress(packed, 1)
    report.add(f"{case}: size", len(packed) / _MIB, "MiB")
    report.add(f"{case}: size stored", len(compressed) / _MIB, "MiB")
    report.add(f"{case}: write", median([took for took, _ in writing]) * 1e3, "ms")
    restored = median([measure_seconds(lambda: decode_snapshot(packed))[0] for _ in range(3)])
    report.add(f"{case}: restore and check", restored * 1e3, "ms")
    return packed


def main() -> None:
    """Run the benchmark."""
    options = parse_arguments(__doc__, tail=100_000, pods=15_000, rounds=3)
    tail = 20_000 if options.short else options.tail
    recording = load_recording(100_000 if options.short else 1_000_000)
    report = Report("startup")
    packed, rest = asyncio.run(take_snapshot_before_tail(recording, tail))
    rounds = range(options.rounds)
    runs = [
        (measure_decoding(rest), *asyncio.run(measure_start(recording, packed))) for _ in rounds
    ]
    floor, taking, folding = (median(times) for times in zip(*runs, strict=True))
    case = f"tail of {rest.events:,} events"
    report.add(f"{case}: snapshot and fold", taking + folding, "s", floor)
    report.add(f"{case}: fold", rest.events / folding, "events/s", rest.events / floor)
    measure_snapshot(report, "state of this log", decode_snapshot(packed)[1])
    asyncio.run(measure_storage(report, "state of this log", packed))
    pods = 2_000 if options.short else options.pods
    big = measure_snapshot(report, f"{pods:,} pods", build_large_state(pods))
    asyncio.run(measure_storage(report, f"{pods:,} pods", big))
    report.show()


if __name__ == "__main__":
    main()
