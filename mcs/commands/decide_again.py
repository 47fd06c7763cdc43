"""The work of ``mcs what-if``: read the log, decide it again with each change, and compare."""

from __future__ import annotations

import re
from collections.abc import Iterable, Sequence
from typing import Final

from mcs.app.log_source import LogSource, open_log
from mcs.commands.options import Unknown
from mcs.commands.output import Output, echo_json
from mcs.commands.progress import ProgressDisplay
from mcs.commands.read_log import PROGRESS_DELAY_S, begin_of, fold_shown, moment_of, state_at
from mcs.decisions.policies.registry import scoring
from mcs.errors import BadSettings
from mcs.log.moments import parse_moment
from mcs.planning.what_if.comparison_view import Answer, Column, answer_view
from mcs.planning.what_if.outcome import Outcome, difference, figures, time_line
from mcs.planning.what_if.recorder import Recorder
from mcs.planning.what_if.recording import Recording, faster, recording_of
from mcs.planning.what_if.rerun import Change, rerun
from mcs.planning.workload import Workload
from mcs.text.amounts import clock_time, iso_time

AGAIN: Final = "decided again"
_ADDED: Final = re.compile(r"(.+)=([0-9]{1,5})")


def changes_of(
    policies: Sequence[str], without: Sequence[str], added: Sequence[str], load: float
) -> dict[str, Change]:
    """What differs in each run, by a name for it; nothing if no option was given.

    Raises:
        BadSettings: an unknown policy, or nodes that cannot be added.
    """
    more = {}
    for text in added:
        if (found := _ADDED.fullmatch(text)) is None:
            raise BadSettings(f"--add {text!r}: use CLUSTER=N, such as gpu-west=20")
        more[found[1]] = int(found[2])
    if both := sorted(more.keys() & set(without)):
        raise BadSettings(f"{both[0]}: leave out --without, or --add")
    others = [f"without {name}" for name in without]
    others += [f"{name} +{count}" for name, count in more.items()]
    others += [f"load {load:g}"] if load != 1 else []
    for policy in policies:
        scoring(policy)
    return {
        ", ".join((*filter(None, (policy,)), *others)): Change(
            policy=policy, without=tuple(without), added=more
        )
        for policy in policies or ("",)
        if policy or others
    }


async def log(
    source: LogSource,
    span: tuple[str, str],
    changes: dict[str, Change],
    load: float,
    *,
    as_json: bool,
) -> None:
    """Decide again what the log recorded from one moment to another; the last may be empty: now.

    Raises:
        BadSettings, LogLost, Unavailable.
    """
    for each in span:
        parse_moment(each, 0.0)  # reject a wrong one before connecting
    since, until = span
    async with open_log(source, name="mcs what-if") as events:
        end = await moment_of(source, events, until)
        begin = await begin_of(source, events, since)
        if end.time_ns < begin.time_ns:
            raise BadSettings("--until is before --since: exchange them")
        state = await state_at(events, begin, Recorder)
        state.begin(begin.time_ns // 1_000_000)
        await fold_shown(events, state, end.ends)
    recording = state.recording(end.time_ns // 1_000_000)
    _check(recording, changes.values())
    times = " to ".join(clock_time(each.time_ns, date=True)[:-4] for each in (begin, end))
    notes = [f"From {times} UTC: {len(recording.outcome.demand):,} pods."]
    begin_ms = begin.time_ns // 1_000_000
    again = _run(recording, Change(), AGAIN)
    columns = [_column("recorded", recording.outcome, recording, begin_ms)]
    columns.append(_column(AGAIN, again, recording, begin_ms, recording.outcome))
    sooner = faster(recording, load) if changes and load != 1 else recording
    columns += _changed(sooner, changes, again, begin_ms)
    _print(
        Answer(
            begin=iso_time(begin.time_ns),
            end=iso_time(end.time_ns),
            pods=len(recording.outcome.demand),
            notes=notes,
            outcomes=columns,
        ),
        as_json=as_json,
    )


def trace(workload: Workload, changes: dict[str, Change], load: float, *, as_json: bool) -> None:
    """Decide about the pods of a trace. Raises BadSettings."""
    recording = recording_of(workload)
    _check(recording, changes.values())
    before = _run(recording, Change(), "as it is")
    columns = [_column("as it is", before, recording)]
    columns += _changed(recording_of(workload.faster(load)), changes, before)
    pods = len(workload.pods)
    notes = [f"{workload.name}: {pods:,} pods.", *workload.notes]
    _print(Answer(begin="", end="", pods=pods, notes=notes, outcomes=columns), as_json=as_json)


def _changed(
    recording: Recording, changes: dict[str, Change], before: Outcome, begin_ms: int = 0
) -> list[Column]:
    """What becomes of the pods with each change, compared with what became of them ``before``."""
    return [
        _column(name, _run(recording, each, name), recording, begin_ms, before)
        for name, each in changes.items()
    ]


def _check(recording: Recording, changes: Iterable[Change]) -> None:
    """Check that the clusters named by changes have nodes. Raises Unknown."""
    supplied = {each.cluster for each in recording.outcome.supply}
    for name in {name for change in changes for name in (*change.without, *change.added)}:
        if name not in supplied:
            known = ", ".join(sorted(supplied)) or "none"
            raise Unknown(f"no cluster {name!r} had nodes in that time; those that had: {known}")


def _column(
    name: str,
    outcome: Outcome,
    recording: Recording,
    begin_ms: int = 0,
    before: Outcome | None = None,
) -> Column:
    return Column(
        name=name,
        figures=figures(outcome),
        line=time_line(outcome, recording.left, begin_ms),
        compared=None if before is None else difference(before, outcome),
    )


def _run(recording: Recording, change: Change, name: str) -> Outcome:
    """Decide again, with the progress on standard error."""
    done, total = 0, len(recording.outcome.demand)
    with ProgressDisplay("pods", delay_s=PROGRESS_DELAY_S) as display:

        def advance(placed: int) -> None:
            nonlocal done
            done += placed
            display.show(name, done, total)

        return rerun(recording, change, advance)


def _print(answer: Answer, *, as_json: bool) -> None:
    if as_json:
        echo_json(answer)
    else:
        Output(highlight=False).print(answer_view(answer))
