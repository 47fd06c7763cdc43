"""The tables of ``mcs status``."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from mcs.decisions.reason_text import format_forecast
from mcs.ports import Stream
from mcs.quantities import CPU, MEMORY
from mcs.query.status.log_size import LogSize
from mcs.query.status.model import MAX_WAITING, FederationStatus, MemberStatus, WaitingPod
from mcs.text.amounts import format_amount, format_amounts, format_clock_time, format_duration
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import (
    TextPiece,
    bad,
    build_text,
    cluster,
    command,
    good,
    quiet,
    style_pod_name,
    wait,
)
from mcs.text.tables import create_table

_MAX_STUCK: Final = 20
_MAX_WRITERS: Final = 5
# The growth rate of a log that is younger than about an hour says little.
_MIN_DAYS_FOR_RATE: Final = 0.04
_STATE_STYLES: Final = {"ok": "green", "cordoned": "yellow", "left": "yellow", "removed": "dim"}


def status_view(view: FederationStatus) -> RenderableType:
    """The output of ``mcs status``, without the checkpoint."""
    parts: list[RenderableType] = [_heading(view), _clusters(view.clusters)]
    if view.running:
        parts += [_title("Running"), _running(view)]
    if view.waiting:
        parts += [_title(f"Waiting ({len(view.waiting)})"), _waiting(view.waiting)]
    if view.stuck:
        parts += [_title(f"Stuck ({len(view.stuck)})"), _stuck(view)]
    if view.skipped:
        parts += [
            _title("Skipped (unreadable, unknown or not permitted)"),
            _skipped(view),
        ]
    parts.append(_footing(view))
    return Group(*parts)


def checkpoint_line(checkpoint: str) -> Text:
    """The checkpoint for ``mcs verify --expect``; print it with ``soft_wrap``, to copy it whole."""
    return to_rich_text(build_text(quiet(f"Checkpoint {checkpoint}")))


def format_log_size(size: LogSize) -> Text:
    """Format how much space the log takes in NATS, and how much it grows in a day."""
    mib = size.bytes / 2**20
    since = f"{format_clock_time(size.begins_ns, date=True)} UTC" if size.begins_ns else "now"
    growth = f", {mib / size.days:,.1f} MiB a day" if size.days > _MIN_DAYS_FOR_RATE else ""
    return to_rich_text(build_text(quiet(f"Log {mib:,.1f} MiB in NATS since {since}{growth}")))


def exported_view(folder: str, time_ns: int) -> RenderableType:
    """The heading above the status of an exported log: its folder and time."""
    moment = format_clock_time(time_ns, date=True) if time_ns else "its beginning"
    text = f", state at {moment} UTC (its newest message)"
    return to_rich_text(build_text("Exported log ", command(folder), text))


def _heading(view: FederationStatus) -> Text:
    row = view.scheduler
    if row.silent_s is None:
        state: TextPiece = bad("has never been active: start one with `mcs scheduler`")
    elif row.active:
        state = good("active")
    else:
        state = bad(
            f"not active for {format_duration(row.silent_s)}: start one with `mcs scheduler`"
        )
    more = f", term {row.term}, cycle {row.cycle}, policy {row.policy.score}" if row.term else ""
    return to_rich_text(build_text("Scheduler ", state, quiet(more)))


def _clusters(rows: Sequence[MemberStatus]) -> RenderableType:
    if not rows:
        return to_rich_text(
            build_text(
                wait("No cluster has joined yet"), ": start an agent in each with `mcs agent`"
            )
        )
    right = ("nodes", "free cpu", "free memory", "last seen")
    table = create_table("cluster", "state", "role", *right, right=right)
    for row in rows:
        words = [Text(word, _STATE_STYLES.get(word, "bold red")) for word in row.states]
        ready = "" if row.ready == row.nodes else f"{row.ready}/"
        table.add_row(
            to_rich_text(build_text(cluster(row.name))),
            Text(", ").join(words),
            "both" if len(row.roles) == 2 else "".join(row.roles),
            f"{ready}{row.nodes}",
            _of(row, CPU),
            _of(row, MEMORY),
            f"{format_duration(row.heard_s)} ago",
        )
    return table


def _of(row: MemberStatus, resource: str) -> Text:
    free, total = (
        format_amount(resource, row.free[resource]),
        format_amount(resource, row.total[resource]),
    )
    return Text.assemble((free, "magenta"), (f" / {total}", "bright_black"))


def _running(view: FederationStatus) -> Table:
    table = create_table("source", "", "target", "pods", "", right=("pods",))
    for row in view.running:
        phases = ", ".join(f"{count} {phase}" for phase, count in sorted(row.phases.items()))
        table.add_row(
            to_rich_text(build_text(cluster(row.source))),
            "→",
            to_rich_text(build_text(cluster(row.target))),
            str(row.count),
            Text(phases, "bright_black"),
        )
    return table


def _waiting(rows: Sequence[WaitingPod]) -> Table:
    table = create_table("pod", "requests", "reason")
    for row in rows[:MAX_WAITING]:
        name = to_rich_text(
            build_text(cluster(row.source), " ", style_pod_name(row.namespace, row.name))
        )
        table.add_row(name, to_rich_text(format_amounts(row.requests)), _reasons(row))
    if len(rows) > MAX_WAITING:
        table.add_row(Text(f"… and {len(rows) - MAX_WAITING} more (--json)", "bright_black"))
    return table


def _reasons(row: WaitingPod) -> Text:
    if row.gates:
        return to_rich_text(build_text(wait(f"gated by {', '.join(row.gates)}")))
    lines = [
        to_rich_text(build_text(cluster(name), f": {row.reasons[name]}"))
        for name in sorted(row.reasons)
    ]
    if row.forecast is not None and (when := format_forecast(row.forecast)):
        lines.append(to_rich_text(build_text(wait(when))))
    return Text("\n").join(lines) if lines else to_rich_text(build_text(wait("not considered yet")))


def _stuck(view: FederationStatus) -> Group:
    """What each pod waits for, and below it the commands, each on one line to copy it whole."""
    lines = [Text()]
    for row in view.stuck[:_MAX_STUCK]:
        lines.append(Text.assemble(" ", (row.what, "bold"), f" waits for {row.waits_for}"))
        for each in row.commands:
            if each in row.costs:
                lines.append(to_rich_text(build_text("   ", quiet(f"{row.costs[each]}:"))))
            line = to_rich_text(build_text("   ", command(each)))
            line.no_wrap, line.overflow = True, "ignore"
            lines.append(line)
    if len(view.stuck) > _MAX_STUCK:
        lines.append(Text(f" … and {len(view.stuck) - _MAX_STUCK} more (--json)", "bright_black"))
    return Group(*lines, Text())


def _skipped(view: FederationStatus) -> Table:
    table = create_table("count", "reason", "written by", "latest", right=("count",))
    for kind, entry in view.skipped.items():
        stream = "dec" if Stream.of(entry.subject) is Stream.DECISIONS else "obs"
        last = build_text(f"{stream} {entry.sequence}", quiet(f"  {entry.subject}"))
        most = sorted(entry.writers, key=lambda name: (-entry.writers[name], name))
        writers = ", ".join(most[:_MAX_WRITERS]) + (" …" if len(most) > _MAX_WRITERS else "")
        table.add_row(str(entry.count), Text(kind, "yellow"), Text(writers), to_rich_text(last))
    return table


def _footing(view: FederationStatus) -> Text:
    old = f", {format_duration(view.behind_s)} old" if view.behind_s > 5 else ""
    place = f"decision {view.decision}, observation {view.observation}{old}"
    return to_rich_text(build_text(quiet(f"State {view.digest[:16]}… at {place}")))


def _title(text: str) -> Text:
    return Text(text, "bold")
