"""Formats the output of `mcs status` so that it fits on one screen.

The output has sections, such as the clusters and the Pending pods. Each section starts with only a
count of its entries. Entries are then added to the sections in turn, for as long as the output
fits. A section that omits entries names the command that lists them.
"""

from __future__ import annotations

import math
import textwrap
from collections import Counter
from collections.abc import Callable, Sequence
from functools import cache
from typing import Final

from rich.text import Text

from mcs.query.listings.pods import PodStatus
from mcs.query.status.cluster_table import format_models, format_short_cluster_table
from mcs.query.status.model import FederationStatus, MemberClusterStatus, WaitingPod
from mcs.query.status.phrases import (
    NO_CLUSTERS,
    describe_idle_reserved,
    describe_pod_counts,
    describe_reservation_start,
    describe_scheduler,
    format_waiting_time,
)
from mcs.query.status.reservations import ReservationStatus
from mcs.query.status.teams import format_team_table, select_teams
from mcs.text.amounts import format_duration
from mcs.text.reservations import describe_holder, describe_nodes, join_first
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import StyledText, TextPiece, bad, build_text, cluster, quiet, wait

# When the output goes to a pipe, the line width is unlimited, so this number limits the pod names
# on one line. It is high so that `grep` can find most Pending pods.
_MAX_NAMES_IN_A_LINE: Final = 100
# Truncate each text after this many lines, because a reason or an error can contain a long message
# from Kubernetes.
_MAX_LINES_OF_A_TEXT: Final = 3
_MAX_TEAMS: Final = 10
_INDENT: Final = "  "

# Entries are added to the sections in this repeating order. Clusters, models and teams get more
# turns, because each takes only one line, while other entries often take several.
_TURNS: Final = (
    *("pending", "clusters", "clusters", "models", "models", "models"),
    *("stuck", "problems", "clusters", "reservations"),
    *("teams", "teams"),
)

_Section = Callable[[int], list[Text]]
"""A function that formats a section with at most the given number of entries."""


def format_status_summary(
    status: FederationStatus, heading: StyledText = (), *, width: int, height: int
) -> list[Text]:
    """Format the status in at most `height` lines. Print the lines without wrapping them.

    Args:
        status: The status to show.
        heading: The first line, if there is one.
        width: The width at which sentences are wrapped. Names and table rows are never wrapped.
        height: The number of lines that are available.
    """
    formatters = _StatusSections(status, heading, width).get_sections()
    sections = {name: cache(formatter) for name, formatter in formatters.items()}
    limits = Counter(clusters=1)

    def format_lines() -> list[Text]:
        return [line for name, section in sections.items() for line in section(limits[name])]

    turns = list(_TURNS)
    while turns:
        name = turns.pop(0)
        before = sections[name](limits[name])
        limits[name] += 1
        # The terminal wraps a line that is wider than the screen, so count such a line as several.
        used = sum(max(1, math.ceil(line.cell_len / width)) for line in format_lines())
        if used > height or sections[name](limits[name]) == before:
            limits[name] -= 1
        else:
            turns.append(name)
    return format_lines()


class _StatusSections:
    """The sections of `mcs status`, which can each be shortened to fit the screen."""

    def __init__(self, status: FederationStatus, heading: StyledText, width: int) -> None:
        self._status = status
        self._heading = heading
        self._width = width
        by_reason: dict[str, list[WaitingPod]] = {}
        for pod in status.waiting:
            by_reason.setdefault(pod.summary, []).append(pod)
        self._pending = sorted(by_reason.values(), key=len, reverse=True)
        by_states: dict[tuple[str, ...], list[MemberClusterStatus]] = {}
        for each in status.clusters:
            if each.row is not None and each.row.conditions:
                by_states.setdefault(each.row.conditions, []).append(each)
        self._troubled = sorted(by_states.values(), key=len, reverse=True)

    def get_sections(self) -> dict[str, _Section]:
        """Return the sections by name, from top to bottom."""
        return {
            "clusters": self._format_clusters,
            "problems": self._format_cluster_problems,
            "models": self._format_models,
            "teams": self._format_teams,
            "pending": self._format_pending_pods,
            "reservations": self._format_reservations,
            "stuck": self._format_stuck_pods,
            "footer": self._format_footer,
        }

    def _format_clusters(self, limit: int) -> list[Text]:
        lines = self._wrap(self._heading) + self._wrap(describe_scheduler(self._status.scheduler))
        if all(each.is_removed for each in self._status.clusters):
            is_empty = not self._status.clusters
            return lines + self._wrap(NO_CLUSTERS if is_empty else "The clusters were removed.")
        table, omitted = format_short_cluster_table(self._status, limit, self._width)
        lines += [Text(), *map(to_rich_text, table)]
        if omitted:
            lines += self._wrap(quiet(f"`mcs get clusters` shows {' and '.join(omitted)}."))
        return lines

    def _format_cluster_problems(self, limit: int) -> list[Text]:
        lines = []
        for clusters in self._troubled[:limit]:
            first = clusters[0]
            is_silent = len(clusters) == 1 and not {"lost", "left"}.isdisjoint(first.states)
            seen = f", last seen {format_duration(first.heard_s)} ago" if is_silent else ""
            names = join_first([build_text(cluster(each.name)) for each in clusters])
            lines += self._wrap(names, f": {', '.join(first.states)}{seen}")
        if more := sum(map(len, self._troubled[limit:])):
            lines += self._wrap(
                quiet(f"Clusters with {'other ' if limit else ''}problems: {more} (-o wide)")
            )
        return lines

    def _format_models(self, limit: int) -> list[Text]:
        if not any(each.has_model for each in self._status.accelerators):
            return []
        return list(map(to_rich_text, format_models(self._status, limit)))

    def _format_teams(self, limit: int) -> list[Text]:
        teams, policy = self._status.teams, self._status.scheduler.policy
        # A team that is alone in the fleet is entitled to all of it, which needs no table.
        if not policy.fair_sharing or all(each.entitlement == 1 for each in teams):
            return []
        shown = select_teams(teams, min(limit, _MAX_TEAMS))
        lines = [Text(), *map(to_rich_text, format_team_table(shown))] if shown else []
        if more := len(teams) - len(shown):
            lines += self._wrap(quiet(f"{'Other teams' if shown else 'Teams'}: {more:,} (-o wide)"))
        return lines

    def _format_pending_pods(self, limit: int) -> list[Text]:
        lines = [
            Text(),
            *self._wrap(describe_pod_counts(self._status.statuses, self._status.unhealthy)),
        ]
        for pods in self._pending[:limit]:
            age = format_waiting_time(min(pod.created for pod in pods), self._status.time)
            word = PodStatus.SCHEDULING_GATED if pods[0].gates else PodStatus.PENDING
            count = f"{len(pods):,} {word} for {'up to ' if len(pods) > 1 else ''}{age}:"
            lines += self._wrap(wait(count), f" {pods[0].summary}")
            lines.append(self._name_pods(pods))
        if rest := self._pending[limit:]:
            text = "Pods that wait for other reasons" if limit else "Pods that wait"
            lines += self._wrap(quiet(f"{text}: {sum(map(len, rest)):,} (-o wide)"))
        return lines

    def _name_pods(self, pods: Sequence[WaitingPod]) -> Text:
        """Format a line with as many pod names as fit in the width, but with at least one name."""
        names = [f"{pod.namespace}/{pod.name}" for pod in pods[:_MAX_NAMES_IN_A_LINE]]
        for count in range(len(names), 0, -1):
            more = f" and {len(pods) - count:,} more" if count < len(pods) else ""
            line = _INDENT + ", ".join(names[:count]) + more
            if len(line) <= self._width:
                break
        return to_rich_text(build_text(line))

    def _format_reservations(self, limit: int) -> list[Text]:
        entries = [_describe_reservation(row) for row in self._status.reservations[:limit]]
        more = len(self._status.reservations) - len(entries)
        idle = self._wrap(describe_idle_reserved(self._status.idle_reserved))
        return self._format_entries(wait("Reserved:"), entries, more) + idle

    def _format_stuck_pods(self, limit: int) -> list[Text]:
        stuck = self._status.stuck
        entries = [build_text(f"{row.what} waits for {row.waits_for}") for row in stuck[:limit]]
        return self._format_entries(bad("Stuck:"), entries, len(stuck) - len(entries))

    def _format_entries(self, label: TextPiece, entries: list[StyledText], more: int) -> list[Text]:
        lines = [line for entry in entries for line in self._wrap(label, " ", entry)]
        if more:
            lines += self._wrap(label, quiet(f" {more:,}{' more' if entries else ''} (-o wide)"))
        return lines

    def _format_footer(self, _limit: int) -> list[Text]:
        lines, status = [], self._status
        for warning in status.warnings:
            lines += self._wrap(wait("Warning:"), f" {warning}")
        if status.skipped:
            writers = sum(
                (Counter(each.writers) for each in status.skipped.values()), Counter[str]()
            )
            count = sum(each.count for each in status.skipped.values())
            names = join_first([build_text(name) for name, _ in writers.most_common()])
            lines += self._wrap(wait("Skipped events:"), f" {count:,}, written by ", names)
        if status.stuck:
            hint = "`mcs status -o wide` shows how to unblock stuck pods, and all other details."
        elif status.waiting:
            hint = "`mcs why NAMESPACE/POD` explains a pod. `mcs status -o wide` shows all details."
        else:
            hint = "`mcs get pods -A` lists the pods. `mcs status -o wide` shows all details."
        return [*lines, Text(), *self._wrap(quiet(hint))]

    def _wrap(self, *pieces: TextPiece) -> list[Text]:
        """Wrap a sentence at spaces, and indent all lines except the first."""
        text, lines, end = to_rich_text(build_text(*pieces)), list[Text](), 0
        parts = textwrap.wrap(
            text.plain,
            self._width,
            subsequent_indent=_INDENT,
            break_long_words=False,
            break_on_hyphens=False,
        )
        for part in map(str.lstrip, parts[:_MAX_LINES_OF_A_TEXT]):
            start = text.plain.index(part, end)
            end = start + len(part)
            lines.append(Text(_INDENT if lines else "") + text[start:end])
        if len(parts) > len(lines):
            lines[-1].append(" …")
        return lines


def _describe_reservation(row: ReservationStatus) -> StyledText:
    nodes = describe_nodes((each.cluster, each.name) for each in row.nodes)
    start = describe_reservation_start(row)
    holder = describe_holder(row.namespace, row.name, row.group)
    return build_text(nodes, " for ", holder, ", which ", "starts " if row.waiting else "", start)
