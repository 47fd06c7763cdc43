"""Benchmark of writing and reading an exported log, compared with plain gzip.

    python -m bench.files [--short]

The log is in memory, so this measures mcs and the disk, not NATS. The baseline compresses and
decompresses the same messages with the same segment size and gzip level, and syncs them to disk.
"""

from __future__ import annotations

import asyncio
import gzip
import os
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from bench.report import Report, parse_arguments
from mcs.adapters.archive.reader import open_exported_log
from mcs.adapters.archive.segment import GZIP_LEVEL
from mcs.adapters.archive.writer import SEGMENT_BYTES, open_archive
from mcs.adapters.process.clock import SystemClock
from mcs.events import codec, subjects
from mcs.events.frames import ObservationFrame
from mcs.events.observations import ProxyObserved
from mcs.ports import Stream
from mcs.query.audit.export import copy_log_to_archive
from mcs.testing.event_log import MemoryBroker

_EVENTS_PER_FRAME = 64
_MIB = 2**20


def build_log(frames: int) -> MemoryBroker:
    """Return an in-memory log with the given number of frames of `proxy.observed` events."""
    broker = MemoryBroker(SystemClock())
    for number in range(frames):
        events = tuple(
            _build_proxy_observed(number * _EVENTS_PER_FRAME + index)
            for index in range(_EVENTS_PER_FRAME)
        )
        frame = ObservationFrame(
            cluster="c1", epoch=1, channel="proxy", number=number, events=events
        )
        broker.store([(subjects.observation("c1", "proxy"), codec.encode(frame))])
    return broker


def _build_proxy_observed(number: int) -> ProxyObserved:
    name = f"step-{number}"
    # Knuth's multiplicative hash makes uids and digests look random, so they compress poorly.
    return ProxyObserved(
        uid=f"{number * 2654435761 % 2**32:08x}-uid",
        namespace="default",
        name=name,
        created="2026-11-23T20:16:31Z",
        digest=f"{number * 2654435761 % 2**128:032x}",
        requests={"cpu": 100 + number % 900, "memory": 2**20 * (1 + number % 900)},
    )


def measure_seconds(work: Callable[[], object]) -> float:
    """Call `work`, and return its duration in seconds."""
    began = time.perf_counter()
    work()
    return time.perf_counter() - began


def write_export(broker: MemoryBroker, folder: Path) -> None:
    """Export the broker's log to a folder."""

    async def write() -> None:
        with open_archive(folder, SystemClock()) as archive:
            await copy_log_to_archive(broker.connect(), archive)

    asyncio.run(write())


def read_export(folder: Path) -> None:
    """Read all observations of an exported log."""

    async def read_all() -> None:
        log = open_exported_log(folder)
        last = (await log.info(Stream.OBSERVATIONS)).last
        reader, position = await log.read(Stream.OBSERVATIONS), 0
        while position < last:
            position = (await reader.next())[-1].sequence

    asyncio.run(read_all())


def write_gzip_segments(data: bytes, folder: Path) -> None:
    """Compress `data` into segment files, as the baseline for an export."""
    for at in range(0, len(data), SEGMENT_BYTES):
        with (folder / f"{at}.gz").open("wb") as file:
            file.write(gzip.compress(data[at : at + SEGMENT_BYTES], GZIP_LEVEL, mtime=0))
            file.flush()
            os.fsync(file.fileno())


def read_gzip_segments(folder: Path) -> None:
    """Decompress all files in a folder, as the baseline for reading an export."""
    for path in sorted(folder.iterdir()):
        gzip.decompress(path.read_bytes())


def main() -> None:
    """Run the benchmark."""
    options = parse_arguments(__doc__)
    frames = 500 if options.short else 5000
    report = Report("files")
    broker = build_log(frames)
    data = b"".join(each.data for each in broker.streams[Stream.OBSERVATIONS].messages)
    size, events = len(data) / _MIB, frames * _EVENTS_PER_FRAME
    with tempfile.TemporaryDirectory(prefix="mcs-bench-") as scratch:
        ours, bare = Path(scratch) / "ours", Path(scratch) / "bare"
        bare.mkdir()
        seconds, floor = (
            measure_seconds(lambda: write_export(broker, ours)),
            measure_seconds(lambda: write_gzip_segments(data, bare)),
        )
        report.add("export", size / seconds, "MiB/s", size / floor)
        report.add("export", events / seconds, "events/s")
        seconds, floor = (
            measure_seconds(lambda: read_export(ours)),
            measure_seconds(lambda: read_gzip_segments(bare)),
        )
        report.add("read", size / seconds, "MiB/s", size / floor)
        report.add("read", events / seconds, "events/s")
        report.add("size", measure_folder_mib(ours), "MiB", measure_folder_mib(bare))
    report.show()


def measure_folder_mib(folder: Path) -> float:
    """Return the total size of the files in a folder, in MiB."""
    return sum(path.stat().st_size for path in folder.iterdir()) / _MIB


if __name__ == "__main__":
    main()
