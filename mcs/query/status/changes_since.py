"""What has changed between two states: clusters, nodes, pods, and who holds more or less."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from typing import Final

import msgspec
from rich.console import Group, RenderableType

from mcs.log.moments import Moment
from mcs.projections.run_history import parse_timestamp
from mcs.projections.runs import RunTracker
from mcs.projections.state import State
from mcs.quantities import CPU, Resources, add, gpus, render
from mcs.query.reader import StateReader
from mcs.query.status.model import states_of, waiting_proxies
from mcs.text.amounts import format_duration, format_iso_time
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import build_text, cluster, quiet
from mcs.text.tables import create_table

_MAX_HOLDERS: Final = 10


class Seen(msgspec.Struct, frozen=True, kw_only=True):
    """What a state had: ``clusters`` with what is wrong, or ``ok``; the names of their ``nodes``;
    what the pods of each source and namespace ``held``; how many pods waited, and the longest.
    """

    clusters: Mapping[str, tuple[str, ...]]
    nodes: Mapping[str, frozenset[str]]
    held: Mapping[tuple[str, str], Resources]
    waiting: int
    longest_s: int


class NodesChange(msgspec.Struct, frozen=True, kw_only=True):
    """The nodes of a cluster: how many ``came`` and ``went``, and how many there are."""

    cluster: str
    came: int
    went: int
    now: int


class StateChange(msgspec.Struct, frozen=True, kw_only=True):
    """What a cluster was and is; ``before`` is empty if it has joined since."""

    cluster: str
    before: tuple[str, ...]
    now: tuple[str, ...]


class HeldChange(msgspec.Struct, frozen=True, kw_only=True):
    """What the pods of a namespace hold, as requested."""

    source: str
    namespace: str
    before: Resources
    now: Resources


class Changes(msgspec.Struct, frozen=True, kw_only=True):
    """What has changed from one time to another (RFC 3339). ``placed`` and ``ended``: how many pods
    in between; ``holders``: the greatest change first.
    """

    begin: str
    end: str
    clusters: list[StateChange]
    nodes: list[NodesChange]
    placed: int
    ended: int
    waiting_before: int
    waiting: int
    longest_wait_s: int
    holders: list[HeldChange]


async def read_changes(reader: StateReader, begin: Moment, end: Moment) -> Changes:
    """Read what has changed between two points in time."""
    state, runs = await reader.state_at(begin.ends), RunTracker()
    before = seen(state, begin.time_ns)
    state.add_listener(runs)
    await reader.fold(state, end.ends)
    return changes(
        before,
        seen(state, end.time_ns),
        (begin.time_ns, end.time_ns),
        placed=sum(run.placed_ms > 0 for run in (*runs.ended, *runs.running.values())),
        ended=len(runs.ended),
    )


def seen(state: State, now_ns: int) -> Seen:
    """What a state has."""
    held = defaultdict[tuple[str, str], Resources](dict)
    for each in state.ledger.placements.values():
        if each.holds_capacity:
            owner = (each.source, each.namespace)
            held[owner] = add(held[owner], each.requests)
    waiting = waiting_proxies(state)
    now_s = now_ns // 1_000_000_000
    waits = (now_s - (parse_timestamp(proxy.created) or now_s) for proxy in waiting)
    return Seen(
        clusters={name: states_of(state, each) for name, each in state.membership.members.items()},
        nodes={name: frozenset(nodes) for name, nodes in state.inventory.nodes.items()},
        held=held,
        waiting=len(waiting),
        longest_s=max((0, *waits)),
    )


def changes(
    before: Seen, now: Seen, times_ns: tuple[int, int], *, placed: int, ended: int
) -> Changes:
    """What has changed between two states of these times (Unix)."""
    none: frozenset[str] = frozenset()
    had = {name: (before.nodes.get(name, none), now.nodes.get(name, none)) for name in now.clusters}
    holders = [
        HeldChange(
            source=owner[0],
            namespace=owner[1],
            before=before.held.get(owner, {}),
            now=now.held.get(owner, {}),
        )
        for owner in sorted(before.held.keys() | now.held.keys())
        if before.held.get(owner, {}) != now.held.get(owner, {})
    ]
    return Changes(
        begin=format_iso_time(times_ns[0]),
        end=format_iso_time(times_ns[1]),
        clusters=[
            StateChange(cluster=name, before=before.clusters.get(name, ()), now=states)
            for name, states in sorted(now.clusters.items())
            if before.clusters.get(name) != states
        ],
        nodes=[
            NodesChange(cluster=name, came=len(new - old), went=len(old - new), now=len(new))
            for name, (old, new) in sorted(had.items())
            if old != new
        ],
        placed=placed,
        ended=ended,
        waiting_before=before.waiting,
        waiting=now.waiting,
        longest_wait_s=now.longest_s,
        holders=sorted(holders, key=_by_difference),
    )


def changes_view(found: Changes) -> RenderableType:
    """The changes as text."""
    lines = [build_text(f"From {_clock(found.begin)} to {_clock(found.end)} UTC:")]
    for change in found.clusters:
        was, states = ", ".join(change.before), ", ".join(change.now)
        words = f": {was} → {states}" if was else f": joined, {states}"
        lines.append(build_text("  ", cluster(change.cluster), words))
    for each in found.nodes:
        moves = ((each.came, "came"), (each.went, "went"))
        moved = " and ".join(f"{count:,} {what}" for count, what in moves if count)
        lines.append(build_text("  ", cluster(each.cluster), f" nodes: {each.now:,} ({moved})"))
    waits = (
        f", the longest for {format_duration(found.longest_wait_s)}" if found.longest_wait_s else ""
    )
    lines += [
        build_text(f"  pods placed: {found.placed:,}, ended: {found.ended:,}"),
        build_text(f"  pods waiting: {found.waiting:,}{waits} (then {found.waiting_before:,})"),
    ]
    return Group(*map(to_rich_text, lines), *([_holders(found.holders)] if found.holders else []))


def _holders(rows: Sequence[HeldChange]) -> RenderableType:
    """Who holds more or less than before."""
    numbers = ("cores", "GPUs") if any(gpus(r.before) or gpus(r.now) for r in rows) else ("cores",)
    table = create_table("source", "namespace", *numbers, right=numbers)
    for row in rows[:_MAX_HOLDERS]:
        cores = f"{render(CPU, row.before.get(CPU, 0))} → {render(CPU, row.now.get(CPU, 0))}"
        cells = (cores, f"{gpus(row.before)} → {gpus(row.now)}")[: len(numbers)]
        table.add_row(
            to_rich_text(build_text(cluster(row.source))),
            to_rich_text(build_text(row.namespace)),
            *cells,
        )
    if (more := len(rows) - _MAX_HOLDERS) > 0:
        table.add_row("", to_rich_text(build_text(quiet(f"and {more} more (--json)"))))
    return table


def _by_difference(row: HeldChange) -> tuple[int, int]:
    """The greatest change first: of GPUs, then of cores."""
    cores = row.now.get(CPU, 0) - row.before.get(CPU, 0)
    return -abs(gpus(row.now) - gpus(row.before)), -abs(cores)


def _clock(time: str) -> str:
    return time[:19].replace("T", " ")
