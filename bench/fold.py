"""Measure how many events per second one core folds from stored frames into the state.

    python -m bench.fold [--short] [--clusters 20] [--nodes 1000] [--pods 400000] [--events 1000000]

Each case is a list of messages in memory. Messages that only set up a case, such as those that join
the clusters, are not timed. All times are CPU time. The floor (baseline) is msgspec decoding the
same frames into the same structs. The state digest, which every cycle needs, is computed once at
the end of a case and reported separately.
"""

from __future__ import annotations

import gc
import time
from collections.abc import Callable, Sequence

import msgspec

from bench import fold_cases
from bench.fold_cases import FoldCase
from bench.report import Report, median, parse_arguments, print_progress
from bench.sampling_profiler import SamplingProfiler
from mcs.events.frames import DecisionFrame, ObservationFrame
from mcs.ports import StoredMessage
from mcs.projections.state import State

_observations = msgspec.json.Decoder(ObservationFrame)
_decisions = msgspec.json.Decoder(DecisionFrame)


def time_decoding(messages: Sequence[StoredMessage]) -> float:
    """Decode every frame, and return the CPU time in seconds."""
    began = time.process_time()
    for stored in messages:
        if stored.subject.startswith("mcs.obs."):
            _observations.decode(stored.data)
        else:
            _decisions.decode(stored.data)
    return time.process_time() - began


def time_folding(state: State, messages: Sequence[StoredMessage]) -> float:
    """Fold the messages into a state, and return the CPU time in seconds."""
    began = time.process_time()
    for stored in messages:
        if stored.subject.startswith("mcs.obs."):
            state.observe(stored.sequence, stored.subject, stored.time_ns, stored.data)
        else:
            frame = _decisions.decode(stored.data)
            state.fold_decision_frame(stored.sequence, stored.subject, stored.data, frame)
    return time.process_time() - began


def measure(report: Report, case: FoldCase, rounds: int) -> None:
    """Time decoding, folding and the digest for several rounds, and then profile one more fold."""
    timed = case.messages[case.before :]
    folds, floors, digests = [], [], []
    for _ in range(rounds):
        state = State()
        time_folding(state, case.messages[: case.before])
        state.digest()
        gc.collect()
        floors.append(time_decoding(timed))
        folds.append(time_folding(state, timed))
        began = time.process_time()
        state.digest()
        digests.append(time.process_time() - began)
    floor = case.events / median(floors)
    report.add(case.name, case.events / median(folds), "events/s", floor)
    with_digest = [one + other for one, other in zip(folds, digests, strict=True)]
    report.add(f"{case.name}, and the digest", case.events / median(with_digest), "events/s", floor)
    state = State()
    time_folding(state, case.messages[: case.before])
    with SamplingProfiler() as samples:
        time_folding(state, timed)
    samples.report(report, case.name)


def main() -> None:
    """Measure all cases."""
    options = parse_arguments(
        __doc__, clusters=20, nodes=1000, pods=400_000, events=1_000_000, rounds=3
    )
    if options.short:
        options.clusters, options.nodes, options.pods = 10, 200, 40_000
        options.events, options.rounds = 60_000, 1
    size = (options.clusters, options.nodes)
    makers: list[Callable[[], FoldCase]] = [
        lambda: fold_cases.build_node_resync(*size),
        lambda: fold_cases.build_pod_resync(*size, options.pods, columns=False),
        lambda: fold_cases.build_pod_resync(*size, options.pods, columns=True),
        lambda: fold_cases.build_steady_changes(*size, options.events),
        lambda: fold_cases.build_pod_lifecycles(
            options.clusters, min(50, options.nodes), options.events // 4
        ),
        lambda: fold_cases.build_mixed_case(options.events),
    ]
    report = Report("fold")
    for make in makers:
        case = make()
        print_progress(
            f"{case.name}: {case.events:,} events in {len(case.messages) - case.before:,} frames"
        )
        measure(report, case, options.rounds)
    report.show()


if __name__ == "__main__":
    main()
