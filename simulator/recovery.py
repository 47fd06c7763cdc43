"""What must be true in the recovery phase, when all faults have ended."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Any, Final

from mcs.agent.observer.new_nodes import PATIENCE_S
from mcs.errors import LogLost, McsError
from mcs.kubernetes.kinds import PODS
from simulator.checkers import Violation
from simulator.checkers.object_history import closed_gates
from simulator.losses import Loss
from simulator.users import ENDED, Users
from simulator.world import World

CHECK_S: Final = 1.0
RECOVERY_S: Final = 400.0
"""Longest time until everything has settled: eviction, back-off and all time-outs add up."""

STARTED_S: Final = 4.0
"""Time in which a scheduler becomes active without faults."""

ANSWER_S: Final = 10.0
"""Time in which a pod of an unaffected cluster is placed or gets a reason: five seconds of its
gate, then a cycle, a resync and a retry.
"""

QUIET_S: Final = 12.0
"""The world has settled when nothing changes for this long; Leases and heartbeats are renewed in
it.
"""

LOSS_REPORT_S: Final = 30.0
"""Additional time to report a loss: a killed process is down for up to 20 s, and its successor
waits until the Lease of the dead one expires (15 s).
"""


async def check_recovery(
    world: World, users: Users, losses: list[Loss], checking: asyncio.Task[None]
) -> None:
    """Wait until the world has settled, and check it; or, if the log lost messages, that this is
    reported. Raises Violation.
    """
    if world.plan.loses_data:
        await _wait_for_loss_report(world, losses)
        check_safety(world)
        return
    await _wait_until_settled(world, users)
    if any(cluster.machines for cluster in world.plan.clusters):
        await asyncio.sleep(PATIENCE_S)  # machines boot in silence
        await _wait_until_settled(world, users)
        await asyncio.sleep(PATIENCE_S)  # an agent may hold back a new node for so long
    checking.cancel()
    _check_no_false_loss(world)
    _check_delays(world)
    world.checkers.check_end()


def check_safety(world: World) -> None:
    """What must hold even if the log lost messages: I1, I7, I10, and of I6 that no process appends
    after it has known lost messages. Raises Violation.
    """
    for violation in world.checkers.violations.found:
        if violation.invariant in {"I1", "I6", "I7", "I10"}:
            raise violation


async def _wait_until_settled(world: World, users: Users) -> None:
    """Wait until nothing changes any more. Raises Violation (I2)."""
    end_s = world.clock.monotonic() + RECOVERY_S
    quiet_s = 0.0
    while quiet_s < QUIET_S:
        await asyncio.sleep(CHECK_S)
        unsettled = world.without_leader() + _unsettled_pods(world)
        unsettled += world.checkers.copies.unused()
        unsettled += world.checkers.logged.ending()
        if users.jobs and not world.checkers.forged():  # else its pods may wait for a forged resync
            unsettled += sorted(users.jobs)
        quiet_s = 0.0 if unsettled else quiet_s + CHECK_S
        if world.clock.monotonic() > end_s:
            text = f"not settled after {RECOVERY_S:g} s: {', '.join(unsettled)}"
            raise Violation("I2", text, world.clock.monotonic())


def _unsettled_pods(world: World) -> list[str]:
    """Pods that have neither ended nor wait with a reason. Pods that were not elected may also wait
    for a node.
    """
    found = []
    for cluster in world.clusters.values():
        for pod in cluster.api.objects(PODS):
            metadata = pod["metadata"]
            ended = pod.get("status", {}).get("phase") in ENDED
            delegate = world.keys.proxy_uid in (metadata.get("labels") or {})
            waits = not pod["spec"].get("nodeName") and not delegate
            if waits and world.keys.finalizer in (metadata.get("finalizers") or ()):
                # A proxy of a cluster that returned may still show the reason of an earlier wait,
                # while a delegate elsewhere has to end first (seeds 1367 and 2089).
                reason = bool(closed_gates(pod["spec"]) or _has_reason(pod))
                waits = reason and not world.checkers.logged.awaits(metadata["uid"])
            if "deletionTimestamp" in metadata or not (ended or waits):
                found.append(f"{cluster.name}/{metadata['name']}")
    return found


def _has_reason(pod: Mapping[str, Any]) -> bool:
    """Whether a proxy shows why it waits; a gate that was removed is no reason (seed 3517)."""
    conditions = pod.get("status", {}).get("conditions") or ()
    reasons = [each.get("reason") for each in conditions if each["type"] == "PodScheduled"]
    return bool(reasons) and reasons != ["SchedulingGated"]


def _errors(world: World) -> list[McsError]:
    return [error for process in world.processes.values() for error in process.errors]


def _check_no_false_loss(world: World) -> None:
    for error in _errors(world):
        if isinstance(error, LogLost):
            text = f"a process reported a loss that never happened: {error}"
            raise Violation("I6", text, world.clock.monotonic())


def _check_delays(world: World) -> None:
    """I8: faults in other clusters delayed no pod."""
    for cluster in world.plan.clusters:
        if cluster.name in world.plan.unaffected:
            proxies = world.checkers.history.proxies.values()
            uids = [proxy.uid for proxy in proxies if proxy.cluster == cluster.name]
            since_s = max(cluster.begins_s, STARTED_S)
            world.checkers.check_answers(ANSWER_S, uids, since_s=since_s)


async def _wait_for_loss_report(world: World, losses: list[Loss]) -> None:
    """Wait until a process reports the loss, if anything can prove it. Raises Violation (I6)."""
    await asyncio.sleep(QUIET_S)
    end_s = world.clock.monotonic() + LOSS_REPORT_S
    while witnesses := [each for loss in losses for each in loss.witnesses]:
        if any(isinstance(error, LogLost) for error in _errors(world)):
            return
        if world.clock.monotonic() > end_s:
            known = ", ".join(witnesses[:5])
            text = f"acknowledged messages were lost and no process reported it, known to {known}"
            raise Violation("I6", text, world.clock.monotonic())
        await asyncio.sleep(CHECK_S)
