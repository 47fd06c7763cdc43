"""Finds the pods that wait for an unreachable or failing cluster, and commands to unblock them.

The scheduler cannot unblock these pods, because the cluster may still be running them. Either the
cluster must return, or an operator must confirm that it is permanently gone. Commands that can make
a pod run twice are listed last, with a warning and without their confirmation option.
"""

from __future__ import annotations

import shlex
from typing import Final

import msgspec
from msgspec.structs import replace

from mcs.projections.membership import ClusterMember
from mcs.projections.placement import Placement, PlacementDesiredState, PlacementStage
from mcs.projections.state import State


class StuckPodOrAgent(msgspec.Struct, frozen=True, kw_only=True):
    """A pod, a deletion or an agent that is blocked. The field names are JSON keys.

    Attributes:
        what: The name of the blocked item.
        waits_for: A description of what the item waits for.
        commands: The commands that can unblock the item, safest first.
        costs: A warning for each command that can harm pods.
        cluster: The cluster that needs repair.
        namespace: The namespace of the pod. It is empty for an agent.
    """

    what: str
    waits_for: str
    commands: tuple[str, ...]
    costs: dict[str, str] = {}
    cluster: str = ""
    namespace: str = ""


CHECK_COMMAND: Final = "mcs check"
"""The command that diagnoses an agent and its connection, and prints a fix for each problem."""


def find_stuck_pods_and_agents(state: State) -> tuple[StuckPodOrAgent, ...]:
    """Return the stuck pods, pod deletions and agents, in a deterministic order."""
    items = [
        replace(stuck, namespace=placement.namespace)
        for _, placement in sorted(state.ledger.placements.items())
        if (stuck := _check_placement(state, placement)) is not None
    ]
    items += [
        replace(stuck, namespace=proxy.namespace)
        for uid, proxy in sorted(state.backlog.proxies.items())
        if (stuck := _check_released(state, uid)) is not None
    ]
    members = sorted(state.membership.members.items())
    items += [_build_conflict_item(member) for _, member in members if member.conflicting_uid]
    return tuple(items)


def get_unreachable_reason(member: ClusterMember | None) -> str:
    """Return why a cluster is unreachable, or an empty string if it is reachable."""
    if member is None:
        return "unknown"
    if member.removed:
        return "removed"
    if member.lost:
        return "lost"
    return "agent stopped" if member.left else ""


def _check_placement(state: State, placement: Placement) -> StuckPodOrAgent | None:
    """Report a placement as stuck if its delegate cannot be created, observed or deleted."""
    target = placement.target
    reason = get_unreachable_reason(state.membership.members.get(target))
    pod = f"{placement.source}/{placement.namespace}/{placement.name}"
    if (
        not reason
        and placement.is_delegate_stuck
        and placement.stage is PlacementStage.DECIDED
        and placement.should_delegate_run
    ):
        waits = f"{target} to create it: {placement.problem}"
        return StuckPodOrAgent(what=pod, waits_for=waits, commands=(CHECK_COMMAND,), cluster=target)
    if not reason and placement.blocker:
        return _build_blocked_item(state, placement, pod)
    if not reason or not placement.live or reason == "removed":
        return None
    proxy = state.backlog.proxies.get(placement.uid)
    if placement.intent >= PlacementDesiredState.WITHDRAWN or (
        proxy is not None and proxy.deleting
    ):
        waits = f"{target} ({reason}) to delete its delegate"
        release = shlex.join(["mcs", "release", pod])
        costs = {release: f"the pod may keep running beside its replacement until {target} is back"}
        if proxy is None or not proxy.deleting:
            costs = {}
        return _build_item(f"deletion of {pod}", waits, target, costs)
    if reason != "lost" or placement.phase.ended:
        # Do not list the pod as stuck. Either the target cluster is not lost and its agent is just
        # restarting, or the pod has already finished.
        return None
    return _build_item(pod, f"{target} ({reason}) to return; it may be running there", target)


def _build_blocked_item(state: State, placement: Placement, pod: str) -> StuckPodOrAgent:
    """Build the item for a delegate that a reachable target cannot update or delete."""
    proxy = state.backlog.proxies.get(placement.uid)
    delegate = f"{placement.namespace}/{placement.delegate}"
    return StuckPodOrAgent(
        what=f"deletion of {pod}" if proxy is None or proxy.deleting else pod,
        waits_for=f"{placement.target}, where its delegate {delegate} {placement.blocker}",
        commands=(CHECK_COMMAND,),
        cluster=placement.target,
    )


def _check_released(state: State, uid: str) -> StuckPodOrAgent | None:
    """Report a released proxy as stuck if its source is unreachable and has not deleted it."""
    proxy = state.backlog.proxies[uid]
    reason = get_unreachable_reason(state.membership.members.get(proxy.source))
    if not proxy.released or proxy.gone or not reason or reason == "removed":
        return None
    pod = f"{proxy.source}/{proxy.namespace}/{proxy.name}"
    waits = f"the agent of {proxy.source} ({reason}) to remove its finalizer"
    return _build_item(pod, waits, proxy.source)


def _build_item(
    what: str, waits_for: str, cluster: str, costs: dict[str, str] | None = None
) -> StuckPodOrAgent:
    """Build a `StuckPodOrAgent` that suggests repairing a cluster or, failing that, removing it."""
    # Quote the name for the shell, because it comes from the log and is not trusted.
    remove = shlex.join(["mcs", "cluster", "remove", cluster])
    warning = f"only if {cluster} is gone for good: pods that still run there would run twice"
    costs = {**(costs or {}), remove: warning}
    commands = (CHECK_COMMAND, *costs)
    return StuckPodOrAgent(
        what=what, waits_for=waits_for, commands=commands, costs=costs, cluster=cluster
    )


def _build_conflict_item(member: ClusterMember) -> StuckPodOrAgent:
    waits = (
        f"the name: its cluster has the kube-system uid {member.conflicting_uid}, "
        f"{member.name} has {member.uid}. Correct the agent's kubeconfig, or its --cluster"
    )
    return _build_item(f"an agent of another cluster named {member.name}", waits, member.name)
