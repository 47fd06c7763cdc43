"""Benchmark of replaying, verifying and simulating a long log.

    python -m bench.replay [--short] [--events N] [--profile FILE]

The log of `bench.recorded` is generated once and cached in the temporary folder. It is read into
memory first, so the functions behind `mcs status`, `mcs verify` and `mcs what-if` use neither a
disk nor a server. All durations are CPU time. The baseline is msgspec decoding the same frames into
the same structs.
"""

from __future__ import annotations

import asyncio
import cProfile
import gc
import time
from collections.abc import Callable

import msgspec

from bench.recorded import Recording, load_recording
from bench.report import Report, median, parse_arguments, print_progress
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold
from mcs.planning.what_if.recorder import WhatIfRecorder
from mcs.planning.what_if.recording_simulation import WhatIfChange, simulate_recording
from mcs.ports import Stream
from mcs.projections.state import State
from mcs.query.audit.verify import verify_streams

_observations = msgspec.json.Decoder(ObservationFrame)
_decisions = msgspec.json.Decoder(DecisionFrame)


def measure_decoding(recording: Recording) -> float:
    """Return the CPU seconds that it takes to decode every frame."""
    began = time.process_time()
    for stored in recording.messages[Stream.OBSERVATIONS]:
        _observations.decode(stored.data)
    for stored in recording.messages[Stream.DECISIONS]:
        _decisions.decode(stored.data)
    return time.process_time() - began


def measure_replay(recording: Recording, into: State | None = None) -> float:
    """Return the CPU seconds that it takes to fold the log into `into`, or into a new state."""

    async def run() -> float:
        log, state = recording.to_broker().connect(), into or State()
        ends = await StreamPositions.from_log(log)
        gc.collect()
        began = time.process_time()
        await fold(log, state, ends)
        return time.process_time() - began

    return asyncio.run(run())


def measure_verify(recording: Recording) -> tuple[float, int, int]:
    """Verify the log, and return the CPU seconds and the numbers of decisions and cycles."""

    async def run() -> tuple[float, int, int]:
        log = recording.to_broker().connect()
        gc.collect()
        began = time.process_time()
        result = await verify_streams(log, now_s=0)
        seconds = time.process_time() - began
        assert result.is_fully_verified, result.differences
        return seconds, result.counts.derived_decisions, result.counts.derived

    return asyncio.run(run())


def measure_what_if(recording: Recording) -> tuple[float, float, int]:
    """Measure `mcs what-if` on the log.

    Returns:
        The CPU seconds for reading the log, the CPU seconds for one simulation, and the number of
        simulated pods.
    """
    first = recording.messages[Stream.OBSERVATIONS][0]
    recorder = WhatIfRecorder(begin_ms=first.time_ns // 1_000_000)
    read_s = measure_replay(recording, State(recorder))
    demand = recorder.build_recording(0)
    gc.collect()
    began = time.process_time()
    outcome = simulate_recording(demand, WhatIfChange())
    return read_s, time.process_time() - began, len(outcome.runs)


def write_profile(path: str, work: Callable[[], object]) -> None:
    """Run `work` under cProfile, and write a file for `python -m pstats` or snakeviz."""
    profile = cProfile.Profile()
    profile.runcall(work)
    profile.dump_stats(path)
    print_progress(f"wrote the profile to {path}")


def main() -> None:
    """Run the benchmark."""
    options = parse_arguments(__doc__, events=1_000_000, profile="", rounds=3)
    events = 100_000 if options.short else options.events
    recording = load_recording(events)
    if options.profile:
        write_profile(options.profile, lambda: measure_replay(recording))
        return
    rounds = range(options.rounds)
    # The measurements alternate, so that a busy machine slows both equally.
    pairs = [(measure_decoding(recording), measure_replay(recording)) for _ in rounds]
    floor, folded = (median(times) for times in zip(*pairs, strict=True))
    seconds, decisions, cycles = measure_verify(recording)
    report = Report("replay")
    count = recording.events
    messages = sum(len(each) for each in recording.messages.values())
    report.add(f"fold {count:,} events", count / folded, "events/s", count / floor)
    report.add(f"fold {messages:,} frames", messages / folded, "frames/s", messages / floor)
    report.add("verify", decisions / seconds, "decisions/s")
    report.add("verify", cycles / seconds, "cycles/s")
    report.add("verify", count / seconds, "events/s", count / folded)
    read_s, simulate_s, pods = measure_what_if(recording)
    report.add("what-if: reading, a pod", 1e6 * read_s / pods, "us", 1e6 * floor / pods)
    report.add("what-if: each run, a pod", 1e6 * simulate_s / pods, "us", 1e6 * floor / pods)
    report.show()


if __name__ == "__main__":
    main()
