"""Each team's share of the fleet, for `mcs status` and the web UI.

The field names of the struct are JSON keys.
"""

from __future__ import annotations

import heapq
from collections import defaultdict
from collections.abc import Sequence

import msgspec

from mcs.projections.idle_reservations import list_idle_accelerators
from mcs.projections.state import State
from mcs.projections.team_shares import format_team, list_team_shares
from mcs.projections.team_usage import WHOLE, Team, add_amounts, list_teams
from mcs.quantities import Resources
from mcs.text.amounts import format_amounts, format_percent
from mcs.text.styled_text import StyledText, build_text, quiet, to_plain_text
from mcs.text.tables import align_columns


class TeamStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The values of a `TeamShare`, with the share and the entitlement as fractions of 1.

    Attributes:
        idle_reserved: The accelerators that are reserved for the team's pods, and that no pod uses.
    """

    source: str
    namespace: str
    weight: int
    share: float
    entitlement: float
    resource: str
    pods: int
    waiting: int
    idle_reserved: Resources


def summarize_teams(state: State, namespace: str = "") -> tuple[TeamStatus, ...]:
    """Return all teams that have pods, or only the namespaces of one name with their sources."""
    idle = defaultdict[Team, Resources](dict)
    for entry in list_idle_accelerators(state):
        for team in list_teams(entry.source, entry.namespace):
            add_amounts(idle[team], {entry.resource: entry.amount})
    shares = list_team_shares(state)
    if namespace:
        sources = {each.source for each in shares if each.namespace == namespace}
        shares = [s for s in shares if s.source in sources and s.namespace in {"", namespace}]
    return tuple(
        TeamStatus(
            source=each.source,
            namespace=each.namespace,
            weight=each.weight,
            share=each.share / WHOLE,
            entitlement=each.entitlement / WHOLE,
            resource=each.resource,
            pods=each.pods,
            waiting=each.waiting,
            idle_reserved=idle[each.source, each.namespace],
        )
        for each in shares
    )


def select_teams(teams: Sequence[TeamStatus], limit: int) -> tuple[TeamStatus, ...]:
    """Return up to `limit` teams by name. Prefer sources, waiting teams and large shares."""
    chosen = heapq.nsmallest(
        limit, teams, key=lambda each: (bool(each.namespace), not each.waiting, -each.share)
    )
    return tuple(sorted(chosen, key=lambda each: (each.source, each.namespace)))


def format_team_table(teams: Sequence[TeamStatus], *, is_wide: bool = False) -> list[StyledText]:
    """Format a heading and one line for each team."""
    rows = [("TEAM", "WEIGHT", "SHARE", "ENTITLED", "ELECTED-PODS", "PENDING", "IDLE-RESERVED")]
    rows += (
        (
            ("  " if each.namespace else "") + format_team((each.source, each.namespace)),
            str(each.weight),
            f"{format_percent(each.share)} {each.resource}",
            format_percent(each.entitlement),
            str(each.pods),
            str(each.waiting),
            to_plain_text(format_amounts(each.idle_reserved)) if each.idle_reserved else "-",
        )
        for each in teams
    )
    heading, *lines = align_columns([row if is_wide else row[:-1] for row in rows])
    return [build_text(quiet(heading)), *map(build_text, lines)]
