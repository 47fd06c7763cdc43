"""The phrases that the short and the wide output of `mcs status` share."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final

from mcs.projections.run_history import parse_timestamp
from mcs.query.listings.pods import PodStatus
from mcs.query.status.model import SchedulerStatus
from mcs.query.status.reservations import ReservationStatus
from mcs.text.amounts import format_amounts, format_duration
from mcs.text.capacity import format_age
from mcs.text.reservations import shorten_iso_time
from mcs.text.styled_text import StyledText, bad, build_text, good, quiet, verb, wait

NO_CLUSTERS: Final = build_text(
    wait("No cluster has joined yet"), ": start an agent in each with `mcs agent`"
)


def describe_scheduler(row: SchedulerStatus) -> StyledText:
    """Say whether a scheduler is active, and name its policy."""
    if row.silent_s is None:
        state = bad("has never been active: start one with `mcs scheduler`")
    elif row.active:
        state = good("active")
    else:
        silent = format_duration(row.silent_s)
        state = bad(f"not active for {silent}: start one with `mcs scheduler`")
    more = f", term {row.term}, cycle {row.cycle}, policy {row.policy.score}" if row.term else ""
    return build_text("Scheduler ", state, quiet(more))


def describe_pod_counts(
    counts: Mapping[PodStatus, int], unhealthy: Mapping[str, int]
) -> StyledText:
    """Say how many elected pods have each status. Unhealthy pods do not count as Running."""
    parts: list[tuple[str, int]] = []
    for status, count in counts.items():
        problems = unhealthy if status is PodStatus.RUNNING else {}
        parts += [(status, count - sum(problems.values())), *problems.items()]
    text = ", ".join(f"{count:,} {word}" for word, count in parts if count)
    return build_text(verb("Pods:"), f" {text or 'none'}")


def describe_idle_reserved(amounts: Mapping[str, int]) -> StyledText:
    """Say how many reserved accelerators are idle, or return an empty text if none is."""
    return build_text(wait("Reserved and idle:"), " ", format_amounts(amounts)) if amounts else ()


def describe_reservation_start(row: ReservationStatus) -> str:
    """Say when the holder of a reservation will start."""
    if not row.waiting:
        return "no longer waits"
    if row.start_by:
        return f"by {shorten_iso_time(row.start_by)}"
    busy = sum(bool(each.lacking) for each in row.nodes)
    return f"when pods end on {busy} node{'s' if busy > 1 else ''}" if busy else "now"


def format_waiting_time(created: str, now: str) -> str:
    """Format the age of a pod, given its creation time and the current time in RFC 3339 format."""
    created_s, now_s = parse_timestamp(created), parse_timestamp(now)
    return "<unknown>" if created_s is None or now_s is None else format_age(now_s - created_s)
