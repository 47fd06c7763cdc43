"""Formats ``mcs why`` as text, with rich."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from mcs.decisions.reason_text import NO_FORECAST, format_forecast
from mcs.decisions.verdict_basis import Reservation
from mcs.events.decisions import PodPlaced
from mcs.query.why.explanation import Explanation, VerdictsAtPosition
from mcs.query.why.why_json import Behind, lines_behind
from mcs.text.amounts import format_amounts, format_clock_time
from mcs.text.cluster_verdicts import ClusterVerdict
from mcs.text.log_lines import format_log_columns
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import (
    StyledText,
    build_text,
    cluster,
    good,
    node,
    quiet,
    style_pod_name,
    wait,
)
from mcs.text.tables import create_table

_MAX_GROUNDS: Final = 8  # lines for each cluster; --json has all


def why_view(story: Explanation, behind: Behind) -> RenderableType:
    """One proxy's events, oldest first, and its state. ``behind``: the events on which its verdicts
    are based.
    """
    named = story.named
    heading = build_text(
        style_pod_name(named.namespace, named.name), " of ", cluster(named.cluster)
    )
    parts: list[RenderableType] = [
        to_rich_text(build_text(heading, quiet(f"  (uid {story.uid})"))),
        Text(),
    ]
    parts.append(_lines(story))
    if story.moment is not None:
        parts += [Text(), *_moment(story.moment, behind)]
    decision, observation = story.now.position
    place = f"decision {decision}, observation {observation}"
    at = quiet(f"  ({format_clock_time(story.time_ns, date=True)} UTC, {place})")
    parts += [
        Text(),
        to_rich_text(build_text("Then " if story.past else "Now ", story.standing, ".", at)),
    ]
    if story.forecast is not None:
        when = format_forecast(story.forecast) or NO_FORECAST
        parts.append(to_rich_text(build_text("It ", wait(when), ".")))
    if story.now.verdicts:
        parts += [_verdict_table(story.now.verdicts), *_basis(story.now, behind)]
    return Group(*parts, Text())


def _lines(story: Explanation) -> Table:
    """The proxy's events. Long sentences wrap within their column."""
    table = _grid(3)
    for line in story.lines:
        table.add_row(*(to_rich_text(column) for column in format_log_columns(line)))
    return table


def _moment(moment: VerdictsAtPosition, behind: Behind) -> list[RenderableType]:
    """The clusters' verdicts at the last decision."""
    line = moment.line
    assert line is not None
    what = "placed" if isinstance(line.event, PodPlaced) else "deferred"
    by = (
        f" at {format_clock_time(line.time_ns)}, based on observation {moment.position.observation}"
    )
    heading = build_text(f"When it was last {what}, by decision {line.sequence}", quiet(by), ":")
    return [to_rich_text(heading), _verdict_table(moment.verdicts), *_basis(moment, behind)]


def _basis(moment: VerdictsAtPosition, behind: Behind) -> list[RenderableType]:
    """The events and bookings on which the verdicts are based."""
    table = _grid(2)
    for row in moment.verdicts:
        found = [format_log_columns(line) for line in lines_behind(row, moment, behind)]
        rows = [(place, words) for _, place, _, words in found]
        booked = [_booking(booking) for booking in row.basis.bookings]
        for place, words in [*rows, *booked][:_MAX_GROUNDS]:
            table.add_row(
                to_rich_text(build_text(cluster(row.cluster))),
                to_rich_text(place),
                to_rich_text(words),
            )
        if (more := len(rows) + len(booked) - _MAX_GROUNDS) > 0:
            rest = to_rich_text(build_text(quiet(f"and {more} more (--json)")))
            table.add_row(to_rich_text(build_text(cluster(row.cluster))), "", rest)
    return [to_rich_text(build_text("Based on:")), table] if table.row_count else []


def _booking(booking: Reservation) -> tuple[StyledText, StyledText]:
    """A booking's position in the log, and what it reserves."""
    owner, where = style_pod_name(booking.namespace, booking.name), node(booking.node)
    takes = format_amounts(booking.requests)
    if not booking.decision:
        return build_text("queue"), build_text(owner, " goes first, on ", where, ": ", takes)
    how = quiet(", by the same cycle" if booking.ahead else ", not bound yet")
    return build_text(f"dec {booking.decision}"), build_text(
        "booked for ", owner, " on ", where, ": ", takes, how
    )


def _grid(narrow: int) -> Table:
    """Columns of fixed width, and a last one that wraps."""
    table = Table.grid(padding=(0, 2, 0, 0))
    for _ in range(narrow):
        table.add_column(no_wrap=True)
    table.add_column(overflow="fold")
    return table


def _verdict_table(verdicts: Sequence[ClusterVerdict]) -> Table:
    """Each cluster's verdict on one pod."""
    table = create_table("cluster", "score", "verdict", "", right=("score",))
    for row in verdicts:
        score = str(row.score) if row.score else ""
        name = to_rich_text(build_text(cluster(row.cluster)))
        table.add_row(name, score, to_rich_text(row.words), to_rich_text(_choice(row)))
    return table


def _choice(row: ClusterVerdict) -> StyledText:
    """Why a cluster was chosen, or was not in spite of its score."""
    others = " and ".join(row.tie)
    if row.chosen:
        return build_text(
            good(
                f"← chosen: tie with {others}, first by name" if row.tie else "← chosen: best score"
            )
        )
    return build_text(quiet(f"tie with {others}")) if row.tie else ()
