"""Pods that wait for an unreachable cluster, and the commands that resolve it.

The scheduler cannot resolve it, since the cluster may still run the pods: the cluster has to
return, or an operator has to confirm that it is dead. A command by which pods can run twice comes
last, with what it may cost, and without its confirmation.
"""

from __future__ import annotations

import shlex
from typing import Final

import msgspec

from mcs.projections.membership import ClusterMember
from mcs.projections.placement import Intent, Placement, PlacementStage
from mcs.projections.state import State


class StuckItem(msgspec.Struct, frozen=True, kw_only=True):
    """What waits, for what, and the commands that resolve it, best first. ``costs``: what some of
    them can do to pods; ``cluster``: the one to repair.
    """

    what: str
    waits_for: str
    commands: tuple[str, ...]
    costs: dict[str, str] = {}
    cluster: str = ""


CHECK: Final = "mcs check"
"""It looks at the agent and at what lies between, and prints the command for each problem."""


def stuck_things(state: State) -> tuple[StuckItem, ...]:
    """Everything that waits for an unreachable cluster, in a total order."""
    found = [
        stuck
        for id in sorted(state.ledger.placements)
        if (stuck := _placement(state, state.ledger.placements[id])) is not None
    ]
    found += [
        stuck
        for uid in sorted(state.backlog.proxies)
        if (stuck := _released(state, uid)) is not None
    ]
    members = sorted(state.membership.members.items())
    found += [_conflict(member) for _, member in members if member.conflicting_uid]
    return tuple(found)


def unreachable(member: ClusterMember | None) -> str:
    """Why a cluster cannot answer, or nothing."""
    if member is None:
        return "unknown"
    if member.removed:
        return "removed"
    if member.lost:
        return "lost"
    return "agent stopped" if member.left else ""


def _placement(state: State, placement: Placement) -> StuckItem | None:
    """A placement whose delegate cannot be created, observed or deleted."""
    target = placement.target
    why = unreachable(state.membership.members.get(target))
    pod = f"{placement.source}/{placement.namespace}/{placement.name}"
    if (
        not why
        and placement.stuck
        and placement.stage is PlacementStage.DECIDED
        and placement.wanted
    ):
        waits = f"{target} to create it: {placement.problem}"
        return StuckItem(what=pod, waits_for=waits, commands=(CHECK,), cluster=target)
    if not why or not placement.live or why == "removed":
        return None
    proxy = state.backlog.proxies.get(placement.uid)
    if placement.intent >= Intent.WITHDRAWN or (proxy is not None and proxy.deleting):
        waits = f"{target} ({why}) to delete its delegate"
        release = shlex.join(["mcs", "release", pod])
        costs = {release: f"it may run on until {target} is back, beside its replacement"}
        if proxy is None or not proxy.deleting:
            costs = {}
        return _stuck(f"deletion of {pod}", waits, target, costs)
    if why != "lost" or placement.phase.ended:
        return None  # an agent restarts, or the pod has finished: nothing to resolve
    return _stuck(pod, f"{target} ({why}) to return; it may be running there", target)


def _released(state: State, uid: str) -> StuckItem | None:
    """A released proxy whose source cluster has not removed it."""
    proxy = state.backlog.proxies[uid]
    why = unreachable(state.membership.members.get(proxy.source))
    if not proxy.released or proxy.gone or not why or why == "removed":
        return None
    pod = f"{proxy.source}/{proxy.namespace}/{proxy.name}"
    waits = f"the agent of {proxy.source} ({why}) to remove its finalizer"
    return _stuck(pod, waits, proxy.source)


def _stuck(
    what: str, waits_for: str, cluster: str, costs: dict[str, str] | None = None
) -> StuckItem:
    """What waits for ``cluster``: that is repaired, or given up at a cost."""
    remove = shlex.join(["mcs", "cluster", "remove", cluster])  # quoted: others chose the name
    dead = f"only if {cluster} is gone for good: what still runs there would run twice"
    costs = {**(costs or {}), remove: dead}
    commands = (CHECK, *costs)
    return StuckItem(
        what=what, waits_for=waits_for, commands=commands, costs=costs, cluster=cluster
    )


def _conflict(member: ClusterMember) -> StuckItem:
    waits = (
        f"the name: its cluster has the kube-system uid {member.conflicting_uid}, "
        f"{member.name} has {member.uid}. Correct the agent's kubeconfig, or its --cluster"
    )
    return _stuck(f"an agent of another cluster named {member.name}", waits, member.name)
