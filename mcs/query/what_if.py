"""Simulates a period of the log, or a workload, under other conditions (`mcs what-if`)."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec

from mcs.decisions.policies.registry import parse_scoring_policy
from mcs.errors import BadSettings
from mcs.log.points_in_time import ResolvedPointInTime
from mcs.planning.what_if.outcome import (
    SchedulingOutcome,
    build_timeline,
    compare_outcomes,
    compute_statistics,
)
from mcs.planning.what_if.recorder import WhatIfRecorder
from mcs.planning.what_if.recording import (
    WhatIfRecording,
    convert_workload_to_recording,
    speed_up_recording,
)
from mcs.planning.what_if.recording_simulation import WhatIfChange, simulate_recording
from mcs.planning.what_if.report import WhatIfReport, WhatIfReportColumn
from mcs.planning.workload import SimulatedWorkload
from mcs.query.errors import NotInLog
from mcs.query.progress import ProgressCallback, QueryProgress, ignore_progress_or_notice
from mcs.query.reader import StateReader
from mcs.text.amounts import format_clock_time, format_iso_time

# These constants name the baseline simulation, which runs without any of the requested changes. Do
# not reword the names, because other programs look for them in the JSON output.
_UNCHANGED_LOG: Final = "decided again"
_UNCHANGED_WORKLOAD: Final = "as it is"
_ADDED_NODES: Final = re.compile(r"(.+)=([0-9]{1,5})")
_NS_PER_MS: Final = 1_000_000


class WhatIfScenarios(msgspec.Struct, frozen=True, kw_only=True):
    """The changed conditions that `mcs what-if` simulates, such as another policy.

    Attributes:
        changes: What differs in each simulation, by the name of its column.
        load: The factor by which pods arrive faster in these simulations.
    """

    changes: Mapping[str, WhatIfChange] = {}
    load: float = 1.0

    @classmethod
    def from_options(
        cls,
        *,
        policies: Sequence[str] = (),
        without: Sequence[str] = (),
        add: Sequence[str] = (),
        load: float = 1.0,
    ) -> WhatIfScenarios:
        """Create the alternatives from the options of `mcs what-if`, one for each policy.

        Raises:
            BadSettings: A policy is unknown, or an item of `add` is invalid.
        """
        added = {}
        for text in add:
            if (match := _ADDED_NODES.fullmatch(text)) is None:
                raise BadSettings(f"--add {text!r} is invalid: use CLUSTER=N, such as gpu-west=20")
            added[match[1]] = int(match[2])
        if both := sorted(added.keys() & set(without)):
            raise BadSettings(f"cluster {both[0]} is in both --without and --add: use only one")
        labels = [f"without {name}" for name in without]
        labels += [f"{name} +{count}" for name, count in added.items()]
        labels += [f"load {load:g}"] if load != 1 else []
        # `scoring` raises an error for an unknown policy name. Call it now, so that the error is
        # reported before any simulation starts.
        for policy in policies:
            parse_scoring_policy(policy)
        changes = {
            ", ".join((*filter(None, (policy,)), *labels)): WhatIfChange(
                policy=policy, without=tuple(without), added=added
            )
            for policy in policies or ("",)
            if policy or labels
        }
        return cls(changes=changes, load=load)


class RecordedLogPeriod(msgspec.Struct, frozen=True, kw_only=True):
    """The pods and nodes of a period of the log, as input for what-if simulations.

    Simulations can take minutes, and need no connection to the log.
    """

    recording: WhatIfRecording
    begin_ns: int
    end_ns: int

    def what_if(
        self,
        alternatives: WhatIfScenarios,
        on_progress: ProgressCallback = ignore_progress_or_notice,
    ) -> WhatIfReport:
        """Simulate the period unchanged and under each alternative, and compare with the log.

        Raises:
            NotInLog: An alternative names a cluster that had no nodes in this period.
        """
        recording, begin_ms = self.recording, self.begin_ns // _NS_PER_MS
        _check_clusters(recording, alternatives)
        baseline = _simulate(recording, WhatIfChange(), _UNCHANGED_LOG, on_progress)
        columns = [
            _build_column("recorded", recording.outcome, recording, begin_ms),
            _build_column(_UNCHANGED_LOG, baseline, recording, begin_ms, recording.outcome),
        ]
        is_faster = alternatives.changes and alternatives.load != 1
        changed = speed_up_recording(recording, alternatives.load) if is_faster else recording
        columns += _simulate_alternatives(changed, alternatives, baseline, on_progress, begin_ms)
        pods = len(recording.outcome.pods)
        times = " to ".join(
            format_clock_time(ns, date=True)[:-4] for ns in (self.begin_ns, self.end_ns)
        )
        return WhatIfReport(
            begin=format_iso_time(self.begin_ns),
            end=format_iso_time(self.end_ns),
            pods=pods,
            notes=[f"From {times} UTC: {pods:,} pods."],
            outcomes=columns,
        )


async def record_log_period(
    reader: StateReader, begin: ResolvedPointInTime, end: ResolvedPointInTime
) -> RecordedLogPeriod:
    """Collect the pods and nodes of a period from the log, as input for simulations."""
    state, recorder = await reader.state_at(begin.ends), WhatIfRecorder(begin.time_ns // _NS_PER_MS)
    state.add_listener(recorder)
    await reader.fold(state, end.ends)
    recording = recorder.build_recording(end.time_ns // _NS_PER_MS)
    return RecordedLogPeriod(recording=recording, begin_ns=begin.time_ns, end_ns=end.time_ns)


def simulate_workload(
    workload: SimulatedWorkload,
    alternatives: WhatIfScenarios,
    on_progress: ProgressCallback = ignore_progress_or_notice,
) -> WhatIfReport:
    """Simulate a workload unchanged and under each alternative, and compare the results.

    The workload comes from a trace or a model instead of the log.

    Raises:
        NotInLog: An alternative names a cluster that has no nodes in the workload.
    """
    recording = convert_workload_to_recording(workload)
    _check_clusters(recording, alternatives)
    baseline = _simulate(recording, WhatIfChange(), _UNCHANGED_WORKLOAD, on_progress)
    columns = [_build_column(_UNCHANGED_WORKLOAD, baseline, recording)]
    changed = convert_workload_to_recording(workload.speed_up_arrivals(alternatives.load))
    columns += _simulate_alternatives(changed, alternatives, baseline, on_progress)
    pods = len(workload.pods)
    notes = [f"{workload.name}: {pods:,} pods.", *workload.notes]
    return WhatIfReport(begin="", end="", pods=pods, notes=notes, outcomes=columns)


def _simulate_alternatives(
    recording: WhatIfRecording,
    alternatives: WhatIfScenarios,
    baseline: SchedulingOutcome,
    on_progress: ProgressCallback,
    begin_ms: int = 0,
) -> list[WhatIfReportColumn]:
    columns = []
    for name, change in alternatives.changes.items():
        outcome = _simulate(recording, change, name, on_progress)
        columns.append(_build_column(name, outcome, recording, begin_ms, baseline))
    return columns


def _check_clusters(recording: WhatIfRecording, alternatives: WhatIfScenarios) -> None:
    supplied = {supply.cluster for supply in recording.outcome.nodes}
    for change in alternatives.changes.values():
        for name in (*change.without, *change.added):
            if name not in supplied:
                known = ", ".join(sorted(supplied)) or "none"
                raise NotInLog(
                    f"no cluster {name!r} had nodes in the simulated period; "
                    f"clusters with nodes: {known}"
                )


def _build_column(
    name: str,
    outcome: SchedulingOutcome,
    recording: WhatIfRecording,
    begin_ms: int = 0,
    before: SchedulingOutcome | None = None,
) -> WhatIfReportColumn:
    return WhatIfReportColumn(
        name=name,
        figures=compute_statistics(outcome),
        line=build_timeline(outcome, recording.deleted_at_ms, begin_ms),
        compared=None if before is None else compare_outcomes(before, outcome),
    )


def _simulate(
    recording: WhatIfRecording, change: WhatIfChange, name: str, on_progress: ProgressCallback
) -> SchedulingOutcome:
    done, total = 0, len(recording.outcome.pods)

    def advance(placed: int) -> None:
        nonlocal done
        done += placed
        on_progress(QueryProgress(name, done, total, "pods"))

    return simulate_recording(recording, change, advance)
