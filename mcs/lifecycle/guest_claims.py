"""Decides whether a guest claim can contain data.

Before a target creates a delegate, it lists the placement as a *user* on the guest claim. The claim
is abandoned only if it is provably empty. If any evidence is missing, the claim counts as used
(invariant I17).

While no agent is watching, a delegate can start, write and disappear without a trace in the log.
Each entry therefore permits only one delegate, and names the leader that wrote the entry. A new
leader adds its own entry before it creates the delegate again.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from mcs.events.observations import End
from mcs.events.volumes import GuestState
from mcs.kubernetes.status.delegate_start import is_ended_by_kubelet
from mcs.projections.placement import Placement


def format_guest_user(placement: Placement, leader: str) -> str:
    """Return the entry with which a guest claim lists a placement."""
    return f"{placement.id}@{leader}"


def get_user_placement_id(user: str) -> str:
    """Return the placement id in an entry of a guest claim."""
    return user.partition("@")[0]


def has_left_no_data(user: str, placements: Mapping[str, Placement], leader: str) -> bool:
    """Return whether the log proves that a listed placement ended without starting a container."""
    placement = placements.get(get_user_placement_id(user))
    if placement is None:
        return False
    is_over = placement.stage.is_final and placement.end is not End.UNKNOWN
    if not (is_over and placement.ended_without_running):
        return False
    seen = placement.seen
    if seen is None:
        # Only the leader that wrote the entry can know that it never created the delegate.
        is_own_entry = format_guest_user(placement, leader) == user
        return is_own_entry and placement.end in {None, End.NEVER_CREATED}
    return not seen.node or is_ended_by_kubelet(seen)


def decide_guest_state(
    state: GuestState,
    users: Sequence[str],
    placements: Mapping[str, Placement],
    *,
    leader: str,
    has_volume: bool,
) -> GuestState:
    """Return the next state of a guest claim, which is `state` while its users can still start.

    Args:
        state: The current state.
        users: The entries that the guest claim lists.
        placements: The target's placements by id, after it has read the log to the end.
        leader: The identifier of the current leader in those entries.
        has_volume: Whether the guest claim is bound to a volume.
    """
    if state in {GuestState.USED, GuestState.ABANDONED}:
        return state
    ids = [get_user_placement_id(each) for each in users]
    known = [placements[id] for id in ids if id in placements]
    can_have_data = state is GuestState.OPEN and has_volume
    if can_have_data and any(each.started for each in known):
        return GuestState.USED
    if any(not each.stage.is_final for each in known):
        return state
    # A placement with two entries may have had two delegates, of which the log shows only one.
    is_listed_once = bool(users) and len(set(ids)) == len(ids)
    is_proven_empty = is_listed_once and all(
        has_left_no_data(each, placements, leader) for each in users
    )
    return GuestState.USED if can_have_data and not is_proven_empty else GuestState.ABANDONED
