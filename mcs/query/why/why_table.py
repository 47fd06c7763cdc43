"""Formats ``mcs why`` as text, with rich."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from rich.console import Group, RenderableType
from rich.table import Table
from rich.text import Text

from mcs.decisions.reason_text import NO_FORECAST, forecast_text
from mcs.decisions.verdict_basis import Booking
from mcs.events.decisions import PodPlaced
from mcs.query.why.explanation import Explanation, VerdictsAtPosition
from mcs.query.why.why_json import Behind, lines_behind
from mcs.text.amounts import amounts, clock_time
from mcs.text.cluster_verdicts import ClusterVerdict
from mcs.text.log_lines import columns
from mcs.text.phrases import Phrase, cluster, good, node, phrase, pod, quiet, wait
from mcs.text.styles import paint
from mcs.text.tables import table_of

_MAX_GROUNDS: Final = 8  # lines for each cluster; --json has all


def why_view(story: Explanation, behind: Behind) -> RenderableType:
    """One proxy's events, oldest first, and its state. ``behind``: the events on which its verdicts
    are based.
    """
    named = story.named
    heading = phrase(pod(named.namespace, named.name), " of ", cluster(named.cluster))
    parts: list[RenderableType] = [paint(phrase(heading, quiet(f"  (uid {story.uid})"))), Text()]
    parts.append(_lines(story))
    if story.moment is not None:
        parts += [Text(), *_moment(story.moment, behind)]
    decision, observation = story.now.position
    place = f"decision {decision}, observation {observation}"
    at = quiet(f"  ({clock_time(story.time_ns, date=True)} UTC, {place})")
    parts += [Text(), paint(phrase("Then " if story.past else "Now ", story.standing, ".", at))]
    if story.forecast is not None:
        when = forecast_text(story.forecast) or NO_FORECAST
        parts.append(paint(phrase("It ", wait(when), ".")))
    if story.now.verdicts:
        parts += [_verdict_table(story.now.verdicts), *_basis(story.now, behind)]
    return Group(*parts, Text())


def _lines(story: Explanation) -> Table:
    """The proxy's events. Long sentences wrap within their column."""
    table = _grid(3)
    for line in story.lines:
        table.add_row(*(paint(column) for column in columns(line)))
    return table


def _moment(moment: VerdictsAtPosition, behind: Behind) -> list[RenderableType]:
    """The clusters' verdicts at the last decision."""
    line = moment.line
    assert line is not None
    what = "placed" if isinstance(line.event, PodPlaced) else "deferred"
    by = f" at {clock_time(line.time_ns)}, based on observation {moment.position.observation}"
    heading = phrase(f"When it was last {what}, by decision {line.sequence}", quiet(by), ":")
    return [paint(heading), _verdict_table(moment.verdicts), *_basis(moment, behind)]


def _basis(moment: VerdictsAtPosition, behind: Behind) -> list[RenderableType]:
    """The events and bookings on which the verdicts are based."""
    table = _grid(2)
    for row in moment.verdicts:
        found = [columns(line) for line in lines_behind(row, moment, behind)]
        rows = [(place, words) for _, place, _, words in found]
        booked = [_booking(booking) for booking in row.basis.bookings]
        for place, words in [*rows, *booked][:_MAX_GROUNDS]:
            table.add_row(paint(phrase(cluster(row.cluster))), paint(place), paint(words))
        if (more := len(rows) + len(booked) - _MAX_GROUNDS) > 0:
            rest = paint(phrase(quiet(f"and {more} more (--json)")))
            table.add_row(paint(phrase(cluster(row.cluster))), "", rest)
    return [paint(phrase("Based on:")), table] if table.row_count else []


def _booking(booking: Booking) -> tuple[Phrase, Phrase]:
    """A booking's position in the log, and what it reserves."""
    owner, where = pod(booking.namespace, booking.name), node(booking.node)
    takes = amounts(booking.requests)
    if not booking.decision:
        return phrase("queue"), phrase(owner, " goes first, on ", where, ": ", takes)
    how = quiet(", by the same cycle" if booking.ahead else ", not bound yet")
    return phrase(f"dec {booking.decision}"), phrase(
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
    table = table_of("cluster", "score", "verdict", "", right=("score",))
    for row in verdicts:
        score = str(row.score) if row.score else ""
        name = paint(phrase(cluster(row.cluster)))
        table.add_row(name, score, paint(row.words), paint(_choice(row)))
    return table


def _choice(row: ClusterVerdict) -> Phrase:
    """Why a cluster was chosen, or was not in spite of its score."""
    others = " and ".join(row.tie)
    if row.chosen:
        return phrase(
            good(
                f"← chosen: tie with {others}, first by name" if row.tie else "← chosen: best score"
            )
        )
    return phrase(quiet(f"tie with {others}")) if row.tie else ()
