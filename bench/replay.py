"""Measures replaying and verifying a long log, and deciding it again.

    python -m bench.replay [--short] [--events N] [--profile FILE]

The log (``bench.recorded``) is generated once and cached in the temporary folder. It is read into
memory first. Then the functions behind ``mcs status``, ``verify`` and ``what-if`` fold it from
there, without a disk or a server. Seconds are CPU time. The floor is msgspec decoding the same
frames into the same structs.
"""

from __future__ import annotations

import asyncio
import cProfile
import gc
import time
from collections.abc import Callable

import msgspec

from bench.recorded import Recording, recorded
from bench.report import Report, median, parse_arguments, print_progress
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.log.reader import Ends, fold
from mcs.planning.what_if.recorder import Recorder
from mcs.planning.what_if.recording_simulation import WhatIfChange, simulate_recording
from mcs.ports import Stream
from mcs.projections.state import State
from mcs.query.audit.verify import verify

_observations = msgspec.json.Decoder(ObservationFrame)
_decisions = msgspec.json.Decoder(DecisionFrame)


def decode(recording: Recording) -> float:
    """Seconds to decode every frame."""
    began = time.process_time()
    for stored in recording.messages[Stream.OBSERVATIONS]:
        _observations.decode(stored.data)
    for stored in recording.messages[Stream.DECISIONS]:
        _decisions.decode(stored.data)
    return time.process_time() - began


def replay(recording: Recording, into: State | None = None) -> float:
    """Seconds to fold the log to its end, as ``mcs status`` does, or ``into`` a given state."""

    async def run() -> float:
        log, state = recording.broker().connect(), into or State()
        ends = await Ends.of(log)
        gc.collect()
        began = time.process_time()
        await fold(log, state, ends)
        return time.process_time() - began

    return asyncio.run(run())


def verified(recording: Recording) -> tuple[float, int, int]:
    """Seconds to verify the log, and the number of decisions and cycles."""

    async def run() -> tuple[float, int, int]:
        log = recording.broker().connect()
        gc.collect()
        began = time.process_time()
        found = await verify(log, now_s=0)
        seconds = time.process_time() - began
        assert found.whole, found.differences
        return seconds, found.counts.derived_decisions, found.counts.derived

    return asyncio.run(run())


def decided_again(recording: Recording) -> tuple[float, float, int]:
    """Seconds to read the log for ``mcs what-if``, and for each of its runs; the number of pods."""
    recorder = Recorder(begin_ms=0)
    read_s = replay(recording, State(recorder))
    demand = recorder.recording(0)
    gc.collect()
    began = time.process_time()
    outcome = simulate_recording(demand, WhatIfChange())
    return read_s, time.process_time() - began, len(outcome.runs)


def profiled(path: str, work: Callable[[], object]) -> None:
    """Run ``work`` under cProfile; read the file with ``python -m pstats`` or snakeviz."""
    profile = cProfile.Profile()
    profile.runcall(work)
    profile.dump_stats(path)
    print_progress(f"profile in {path}")


def main() -> None:
    """Run the benchmark."""
    options = parse_arguments(__doc__, events=1_000_000, profile="", rounds=3)
    events = 100_000 if options.short else options.events
    recording = recorded(events)
    if options.profile:
        profiled(options.profile, lambda: replay(recording))
        return
    rounds = range(options.rounds)
    pairs = [(decode(recording), replay(recording)) for _ in rounds]  # alternately
    floor, folded = (median(times) for times in zip(*pairs, strict=True))
    seconds, decisions, cycles = verified(recording)
    report = Report("replay")
    count = recording.events
    messages = sum(len(each) for each in recording.messages.values())
    report.add(f"fold {count:,} events", count / folded, "events/s", count / floor)
    report.add(f"fold {messages:,} frames", messages / folded, "frames/s", messages / floor)
    report.add("verify", decisions / seconds, "decisions/s")
    report.add("verify", cycles / seconds, "cycles/s")
    report.add("verify", count / seconds, "events/s", count / folded)
    read_s, again_s, pods = decided_again(recording)
    report.add("what-if: reading, a pod", 1e6 * read_s / pods, "us", 1e6 * floor / pods)
    report.add("what-if: each run, a pod", 1e6 * again_s / pods, "us", 1e6 * floor / pods)
    report.show()


if __name__ == "__main__":
    main()
