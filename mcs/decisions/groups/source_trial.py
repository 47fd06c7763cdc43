"""Places a gang in its source cluster as a trial if every cluster seems too small.

The source may have an autoscaler or a scheduler that mcs does not know. The gang is therefore
placed there once without nodes, and `relocation` withdraws the gang if no member gets a node.

A gang gets no trial if a member fits on an existing node, because that member would start alone.
"""

from __future__ import annotations

from collections import Counter

from mcs.decisions.capacity.scale_up import get_log_time_unix_s, was_created_by
from mcs.decisions.constraints.constraint import FleetView, Hint
from mcs.decisions.constraints.hints import NODE_PROPERTIES
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.groups.cluster_sizes import count_when_empty, list_large_clusters
from mcs.decisions.groups.gang_scheduling import GangOutcome, choose_source_without_node
from mcs.decisions.groups.group_states import can_replace_all
from mcs.projections.groups import GroupMembers
from mcs.projections.placement import WANTED, Placement


def try_source(evaluator: Evaluator, members: GroupMembers, refused: GangOutcome) -> GangOutcome:
    """Place a refused gang in its source if its trial is due, or else keep the gang waiting."""
    state, classes = evaluator.state, refused.unplaced
    if not (state.features.group_recovery and state.policy.restart_after_s):
        return refused
    if not classes or members.served or members.may_span_clusters or refused.is_provisional:
        return refused
    proxies = [state.backlog.proxies[uid] for *_, uid in members.waiting[: len(classes)]]
    # A trial may start only some members. mcs can undo that only if controllers would replace them.
    if any(each.attempts or each.backoff for each in proxies) or not can_replace_all(members):
        return refused
    if not _has_waited(evaluator, proxies[-1].uid):
        return refused._replace(hints=(Hint(_has_waited, (proxies[-1].uid,)),))
    counts, source = Counter(classes), proxies[0].source
    places = {
        proxy.uid: choice
        for pods, proxy in zip(classes, proxies, strict=True)
        if (choice := choose_source_without_node(state, evaluator, pods, proxy))
    }
    if (
        len(places) < len(proxies)
        or any(count_when_empty(state, evaluator, pods, source) for pods in counts)
        or list_large_clusters(state, evaluator, counts)
    ):
        return refused._replace(hints=(NODE_PROPERTIES,))
    for pods, choice in zip(classes, places.values(), strict=True):
        evaluator.book(pods, choice, is_joint=True)
    return GangOutcome(places=places, starts=True)


def is_on_trial(placement: Placement) -> bool:
    """Return whether a placement belongs to a trial that has not been withdrawn."""
    return placement.gang is not None and not placement.node and placement.intent is WANTED


def _has_waited(fleet: FleetView, uid: str) -> bool:
    state = fleet.state
    wait_s = max(state.policy.restart_after_s, state.policy.grow_after_s)
    return was_created_by(state.backlog.proxies[uid], get_log_time_unix_s(state) - wait_s)
