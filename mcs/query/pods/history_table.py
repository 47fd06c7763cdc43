"""Formats the output of `mcs history` as tables and as JSON."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from mcs.durations import DAY_NS
from mcs.query.pods.pod_history import PodHistory, PodHistoryEvent, PodStage
from mcs.text.amounts import format_clock_time, format_duration, format_iso_time
from mcs.text.log_lines import format_log_columns, log_line_to_dict
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import StyledText, build_text, cluster, quiet, style_pod_name, wait
from mcs.text.tables import create_table

_STYLES: Final = {
    PodStage.GATED: "yellow",
    PodStage.WAITING: "yellow",
    PodStage.PLACING: "cyan",
    PodStage.STARTING: "blue",
    PodStage.RUNNING: "green",
    PodStage.ENDING: "magenta",
    PodStage.ENDED: "bright_black",
    PodStage.OVER: "bright_black",
}
_MAX_NAMES: Final = 10
CREATED: Final = "created"
_NOTE: Final = (
    "The time of creation is the pod's creationTimestamp: the API server's clock, in whole seconds."
)


def format_pod_histories(histories: Sequence[PodHistory]) -> RenderableType:
    """Format the events and the stages of each pod with the requested name or workload."""
    parts: list[RenderableType] = []
    totals, numbers = Counter(each.pod.name for each in histories), Counter[str]()
    shown = set([*totals][-_MAX_NAMES:])
    for history in (each for each in histories if each.pod.name in shown):
        name = history.pod.name
        numbers[name] += 1
        parts += [
            to_rich_text(_format_heading(history, numbers[name], totals[name])),
            _format_steps(history),
        ]
        parts += [_format_stages(history), Text()]
    if len(shown) < len(totals):
        parts.append(
            Text(f"These are the last {len(shown)} of {len(totals)} pods. -o json has all.")
        )
    parts.append(to_rich_text(build_text(quiet(_NOTE))))
    return Group(*parts)


def history_to_json(history: PodHistory) -> dict[str, object]:
    """Return the data that `mcs history --json` prints for one pod."""
    pod = history.pod
    return {
        "cluster": pod.cluster,
        "namespace": pod.namespace,
        "name": pod.name,
        "uid": history.uid,
        "until": format_iso_time(history.until_ns),
        "over": history.is_gone,
        "attempts": history.attempts,
        "stages_s": {str(stage): seconds for stage, seconds in history.stages.items()},
        "total_s": history.total_s,
        "steps": [_step_to_json(step) for step in history.steps],
        **({"left_out": history.left_out} if history.left_out else {}),
    }


def _step_to_json(step: PodHistoryEvent) -> dict[str, object]:
    created = {"time": format_iso_time(step.time_ns), "text": CREATED}
    own = log_line_to_dict(step.line) if step.line is not None else created
    timing = {"after_s": step.after_s, "attempt": step.attempt, "stage": str(step.stage)}
    return {**own, **timing}


def _format_heading(history: PodHistory, number: int, count: int) -> StyledText:
    pod = history.pod
    which = f", {number} of {count} with this name" if count > 1 else ""
    attempts = f", {history.attempts} attempts" if history.attempts > 1 else ""
    name = build_text(style_pod_name(pod.namespace, pod.name), " of ", cluster(pod.cluster))
    return build_text(name, quiet(f"  (uid {history.uid}){which}{attempts}"))


def _format_steps(history: PodHistory) -> Table:
    """Format a pod's events as table rows."""
    several = history.attempts > 1
    headings = ("TIME (UTC)", "AFTER", "SEQUENCE", "CLUSTER", *(("ATTEMPT",) if several else ()))
    table = create_table(*headings, "EVENT", right=("AFTER", "ATTEMPT"))
    for column in table.columns[:-1]:
        column.no_wrap = True
    date = len({step.time_ns // DAY_NS for step in history.steps}) > 1
    for number, step in enumerate(history.steps):
        slow = "bold yellow" if step.after_s >= 1 else ""
        after = Text(f"+{format_short_duration(step.after_s)}" if number else "", slow)
        cells = _format_cells(step, date=date)
        attempts = (Text(str(step.attempt or "")),) if several else ()
        table.add_row(cells[0], after, *cells[1:3], *attempts, cells[3])
    return table


def _format_cells(step: PodHistoryEvent, *, date: bool) -> tuple[Text, Text, Text, Text]:
    if step.line is not None:
        time, place, concerned, words = format_log_columns(step.line, date=date)
        return to_rich_text(time), to_rich_text(place), to_rich_text(concerned), to_rich_text(words)
    when = format_clock_time(step.time_ns, date=date).rpartition(".")[0]
    return to_rich_text(build_text(quiet(when))), Text(""), Text(""), Text(CREATED)


def _format_stages(history: PodHistory) -> Table:
    """Format the time that a pod spent in each life cycle stage, all on one line."""
    table = Table.grid(padding=(0, 3, 0, 0))
    cells = [
        Text.assemble((f"{stage} ", _STYLES[stage]), (format_short_duration(seconds), "bold"))
        for stage, seconds in history.stages.items()
    ]
    suffix = "" if history.is_gone else " so far"
    cells.append(Text(f"total {format_short_duration(history.total_s)}{suffix}"))
    table.add_row(Text("   ").join(cells))
    if history.skew_s:
        amount = format_short_duration(history.skew_s)
        skew = f"the API server's clock is at least {amount} ahead of NATS's"
        table.add_row(to_rich_text(build_text(wait(skew))))
    return table


def format_short_duration(seconds: float) -> str:
    """Format a duration, in milliseconds if it is below a second (`18ms`, `1.2s`, `2m 5s`)."""
    return f"{seconds * 1000:.0f}ms" if seconds < 1 else format_duration(seconds)
