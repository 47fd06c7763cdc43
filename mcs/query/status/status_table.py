"""Formats the complete status for `mcs status -o wide`, with a line for each pod that waits."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import Final

from rich.console import Group, RenderableType
from rich.padding import Padding
from rich.table import Table
from rich.text import Text

from mcs.lifecycle.reason_text import format_forecast
from mcs.ports import Stream
from mcs.query.status.cluster_table import format_detailed_cluster_table
from mcs.query.status.log_size import LogSize
from mcs.query.status.model import FederationStatus, WaitingPod
from mcs.query.status.phrases import (
    NO_CLUSTERS,
    describe_idle_reserved,
    describe_pod_counts,
    describe_reservation_start,
    describe_scheduler,
    format_waiting_time,
)
from mcs.query.status.reservations import ReservationStatus
from mcs.query.status.teams import format_team_table
from mcs.text.amounts import format_amounts, format_clock_time, format_duration
from mcs.text.reservations import describe_nodes
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import (
    StyledText,
    build_text,
    cluster,
    command,
    quiet,
    style_pod_name,
    to_plain_text,
    verb,
    wait,
)
from mcs.text.tables import align_columns, create_table

_MAX_WRITERS: Final = 5
# The daily growth is shown only for a log that is at least this old (about an hour), because the
# estimate is unreliable for a younger log.
_MIN_DAYS_FOR_RATE: Final = 0.04


def format_status(status: FederationStatus) -> RenderableType:
    """Format the output of `mcs status -o wide`, except for the checkpoint."""
    clusters = format_detailed_cluster_table(status) if status.clusters else [NO_CLUSTERS]
    sections: list[RenderableType] = [
        to_rich_text(describe_scheduler(status.scheduler)),
        _join_unwrapped(clusters),
        to_rich_text(describe_pod_counts(status.statuses, status.unhealthy)),
    ]
    sections += (to_rich_text(build_text(wait("Warning:"), f" {each}")) for each in status.warnings)
    if status.teams:
        title = f"Teams (fair sharing is {'on' if status.scheduler.policy.fair_sharing else 'off'})"
        table = format_team_table(status.teams, is_wide=True)
        sections.append(_add_title(title, _join_unwrapped(table)))
    if status.running:
        sections.append(_add_title("Placed", _format_running(status)))
    if status.waiting:
        sections.append(_format_title(f"Pending ({len(status.waiting)})"))
        sections += _format_waiting(status)
    if status.reservations:
        title = f"Reservations ({len(status.reservations)})"
        sections.append(_add_title(title, _format_reservations(status.reservations)))
    if status.idle_reserved:
        sections.append(to_rich_text(describe_idle_reserved(status.idle_reserved)))
    if status.stuck:
        sections.append(_add_title(f"Stuck ({len(status.stuck)})", _format_stuck(status)))
    if status.skipped:
        title = "Skipped (unreadable, unknown or not permitted)"
        sections.append(_add_title(title, _format_skipped(status)))
    return Group(*(Group(section, Text()) for section in sections), _format_footer(status))


def format_checkpoint_line(checkpoint: str) -> Text:
    """Format the checkpoint line. Print it with `soft_wrap`, so that it can be copied intact."""
    return to_rich_text(build_text(quiet(f"Checkpoint {checkpoint}")))


def format_log_size(size: LogSize) -> Text:
    """Format how much space the log takes in NATS, and how much it grows in a day."""
    mib = size.bytes / 2**20
    since = f"{format_clock_time(size.begins_ns, date=True)} UTC" if size.begins_ns else "now"
    growth = f", {mib / size.days:,.1f} MiB a day" if size.days > _MIN_DAYS_FOR_RATE else ""
    return to_rich_text(build_text(quiet(f"Log {mib:,.1f} MiB in NATS since {since}{growth}")))


def _format_running(status: FederationStatus) -> Table:
    table = create_table("SOURCE", "", "TARGET", "PODS", "PHASES", right=("PODS",), spaced=False)
    for row in status.running:
        phases = ", ".join(f"{count} {phase}" for phase, count in sorted(row.phases.items()))
        table.add_row(
            to_rich_text(build_text(cluster(row.source))),
            "→",
            to_rich_text(build_text(cluster(row.target))),
            str(row.count),
            Text(phases, "bright_black"),
        )
    return table


def _format_waiting(status: FederationStatus) -> Iterable[RenderableType]:
    """Format each set of pods that have the same verdicts, below those verdicts."""
    groups: dict[tuple[object, ...], list[WaitingPod]] = {}
    for pod in status.waiting:
        groups.setdefault((pod.summary, *pod.reasons.items()), []).append(pod)
    for pods in groups.values():
        reasons = [
            to_rich_text(build_text(cluster(name), f": {text}"))
            for name, text in sorted(pods[0].reasons.items())
        ]
        rows = [("POD", "SOURCE", "AGE", "REQUESTS", "FORECAST")]
        rows += [_format_waiting_pod(pod, status.time) for pod in pods]
        headings, *lines = align_columns(rows)
        yield Group(
            to_rich_text(build_text(wait(pods[0].summary))),
            *(Padding.indent(reason, 2) for reason in reasons),
            _join_unwrapped([build_text(quiet(headings)), *map(build_text, lines)]),
        )


def _format_waiting_pod(pod: WaitingPod, time: str) -> tuple[str, str, str, str, str]:
    return (
        f"{pod.namespace}/{pod.name}",
        pod.source,
        format_waiting_time(pod.created, time),
        to_plain_text(format_amounts(pod.requests)),
        "" if pod.forecast is None else format_forecast(pod.forecast),
    )


def _format_reservations(rows: Sequence[ReservationStatus]) -> Table:
    table = create_table("RESERVED FOR", "NODES", "STARTS", spaced=False)
    for row in rows:
        name = style_pod_name(row.namespace, row.group or row.name)
        table.add_row(
            to_rich_text(
                build_text(cluster(row.source), " ", name, " (gang)" if row.group else "")
            ),
            to_rich_text(describe_nodes((each.cluster, each.name) for each in row.nodes)),
            Text(describe_reservation_start(row)),
        )
    return table


def _format_stuck(status: FederationStatus) -> Group:
    """Format what each stuck pod waits for, and the commands that resolve it."""
    lines = []
    for row in status.stuck:
        lines.append(to_rich_text(build_text(verb(row.what), f" waits for {row.waits_for}")))
        for command_line in row.commands:
            if command_line in row.costs:
                lines.append(to_rich_text(build_text("  ", quiet(f"{row.costs[command_line]}:"))))
            # A command must not wrap, so that the user can copy it.
            lines.append(_join_unwrapped([build_text("  ", command(command_line))]))
    return Group(*lines)


def _format_skipped(status: FederationStatus) -> Table:
    table = create_table("COUNT", "REASON", "WRITTEN BY", "LATEST", right=("COUNT",), spaced=False)
    for kind, entry in status.skipped.items():
        stream = "dec" if Stream.of(entry.subject) is Stream.DECISIONS else "obs"
        last = build_text(f"{stream} {entry.sequence}", quiet(f"  {entry.subject}"))
        most = sorted(entry.writers, key=lambda name: (-entry.writers[name], name))
        writers = ", ".join(most[:_MAX_WRITERS]) + (" …" if len(most) > _MAX_WRITERS else "")
        table.add_row(str(entry.count), Text(kind, "yellow"), Text(writers), to_rich_text(last))
    return table


def _format_footer(status: FederationStatus) -> Text:
    old = f", {format_duration(status.behind_s)} old" if status.behind_s > 5 else ""
    place = f"decision {status.decision}, observation {status.observation}{old}"
    return to_rich_text(build_text(quiet(f"State {status.digest[:16]}… at {place}")))


def _format_title(text: str) -> Text:
    return Text(text, "bold")


def _add_title(title: str, content: RenderableType) -> Group:
    return Group(_format_title(title), content)


def _join_unwrapped(lines: Iterable[StyledText]) -> Text:
    return Text("\n", no_wrap=True, overflow="ignore").join(map(to_rich_text, lines))
