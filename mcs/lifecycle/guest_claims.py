"""Decides whether a guest claim can contain data.

Before a target creates a delegate, it lists the placement as a *user* on the guest claim. The claim
is abandoned only if it is provably empty. If any evidence is missing, for example after the loss of
the log, the claim counts as used (invariant I17).
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from mcs.events.observations import End
from mcs.events.volumes import GuestState
from mcs.projections.placement import Placement


def format_guest_user(placement: Placement) -> str:
    """Return the entry with which a guest claim lists a placement."""
    # A new log can reuse a placement id, so the entry also has the sequence of the decision.
    return f"{placement.id}@{placement.decided}"


def get_user_placement_id(user: str) -> str:
    """Return the placement id in an entry of a guest claim."""
    return user.partition("@")[0]


def has_left_no_data(user: str, placements: Mapping[str, Placement]) -> bool:
    """Return whether the log proves that a user has ended without starting a container."""
    placement = placements.get(get_user_placement_id(user))
    if placement is None or format_guest_user(placement) != user:
        return False
    is_over = placement.stage.is_final and placement.end is not End.UNKNOWN
    if not (is_over and placement.ended_without_running):
        return False
    seen = placement.seen
    if seen is None:
        return placement.end in {None, End.NEVER_CREATED}
    # Only the kubelet's final report shows that a pod on a node has not started unnoticed.
    return not seen.node or seen.phase.ended


def decide_guest_state(
    state: GuestState,
    users: Sequence[str],
    placements: Mapping[str, Placement],
    *,
    has_volume: bool,
) -> GuestState:
    """Return the next state of a guest claim, which is `state` while its users can still start.

    Args:
        state: The current state.
        users: The entries that the guest claim lists.
        placements: The target's placements by id, after it has read the log to the end.
        has_volume: Whether the guest claim is bound to a volume.
    """
    if state in {GuestState.USED, GuestState.ABANDONED}:
        return state
    known = [placements[id] for id in map(get_user_placement_id, users) if id in placements]
    can_have_data = state is GuestState.OPEN and has_volume
    if can_have_data and any(each.started for each in known):
        return GuestState.USED
    if any(not each.stage.is_final for each in known):
        return state
    is_proven_empty = bool(users) and all(has_left_no_data(each, placements) for each in users)
    return GuestState.USED if can_have_data and not is_proven_empty else GuestState.ABANDONED
