"""Disruptions of the storage of a cluster, of its agents, and of the whole event log."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial
from typing import Final

from mcs.errors import ClusterError, Unreachable
from mcs.kubernetes.kinds import LEASES, NODES, PODS
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS, VOLUMES
from mcs.ports import Stream
from mcs.testing.api_server.registry import Request
from mcs.testing.storage.provisioner import SimulatedProvisioner
from mcs.testing.storage.system import SimulatedStorage
from simulator.clusters import NAMESPACE
from simulator.fault_phase import FaultPhase
from simulator.storage_cluster import ClusterWithStorage
from simulator.volume_plan import DrainNode, InterruptAgent, StorageTrouble
from simulator.world import World

POLL_S: Final = 0.25
_STALE_KINDS: Final = {
    StorageTrouble.STALE_CLAIMS: VOLUME_CLAIMS.name,
    StorageTrouble.STALE_VOLUMES: VOLUMES.name,
    StorageTrouble.STALE_PODS: PODS.name,
}


async def send(request: Callable[[], Awaitable[object]]) -> bool:
    """Repeat a request until the API server is reachable, and return whether it succeeded."""
    while True:
        try:
            await request()
        except Unreachable:
            await asyncio.sleep(POLL_S)
        except ClusterError:
            return False
        else:
            return True


async def set_trouble(
    world: World, cluster: ClusterWithStorage, trouble: StorageTrouble, *, is_active: bool
) -> None:
    """Switch a storage problem, such as a failing provisioner, on or off in a cluster."""
    provisioner = cluster.storage.provisioner
    match trouble:
        case StorageTrouble.FAILING_PROVISIONER | StorageTrouble.RESCHEDULING_PROVISIONER:
            provisioner.failure = "no space left" if is_active else ""
            provisioner.reschedules = trouble is StorageTrouble.RESCHEDULING_PROVISIONER
        case StorageTrouble.SLOW_PROVISIONER:
            provisioner.delay_s = 6.0 if is_active else SimulatedProvisioner.delay_s
        case StorageTrouble.SLOW_CONTROLLERS:
            cluster.storage.delay_s = 1.0 if is_active else SimulatedStorage.delay_s
        case StorageTrouble.NO_SOURCE_CONSENT:
            await send(partial(cluster.set_source_consent, is_given=not is_active))
        case StorageTrouble.NO_TARGET_CONSENT:
            await send(partial(cluster.set_target_consent, is_given=not is_active))
        case StorageTrouble.LOW_LIMIT:
            limit = "2Mi" if is_active else None
            await send(partial(cluster.set_target_consent, is_given=True, limit=limit))
        case _:
            world.faults.watch_delays_s[cluster.name, _STALE_KINDS[trouble]] = 3.0 * is_active


async def interrupt_agent(world: World, item: InterruptAgent, fault_phase: FaultPhase) -> None:
    """Kill or pause a cluster's leading agent after `item.writes` writes to claims and volumes."""
    remaining, is_due = item.writes, asyncio.Event()

    def count(_cluster: str, request: Request) -> None:
        nonlocal remaining
        remaining -= request.kind.name in {VOLUME_CLAIMS.name, VOLUMES.name}
        if not remaining and not fault_phase.over.is_set():
            is_due.set()

    world.checkers.write_listeners.append(count)
    await is_due.wait()
    world.faults.counts[type(item).__name__] += 1
    for name in world.find_processes(item.cluster):
        if name not in world.agents or world.agents[name].context is None:
            continue
        if item.pauses:
            world.pause(name)
            await fault_phase.wait(item.for_s)
            # At the end of the fault phase, `World.heal` resumes all processes.
            if not fault_phase.over.is_set():
                world.resume(name)
        else:
            world.processes[name].kill(calls=0, down_s=item.for_s)
        return


async def drain_node(world: World, item: DrainNode, fault_phase: FaultPhase) -> None:
    """Cordon a node, delete its pods, and uncordon the node after the planned time."""
    api = world.clusters[item.cluster].api
    await send(partial(api.patch, NODES, item.node, {"spec": {"unschedulable": True}}))
    for pod in list(world.checkers.history.list_pods_on_node(item.cluster, item.node)):
        world.mechanisms.reached.add("a pod with a claim was drained")
        await send(partial(api.delete, PODS, pod.name, namespace=NAMESPACE, uid=pod.uid))
    await fault_phase.wait(item.for_s)
    await send(partial(api.patch, NODES, item.node, {"spec": {"unschedulable": None}}))


async def restart_with_empty_log(world: World) -> None:
    """Lose the log, and follow the manual's steps for recovering from an outdated backup."""
    world.faults.counts["LoseLog"] += 1
    for process in world.processes.values():
        process.take_down()
    await asyncio.sleep(1)
    world.checkers.check()
    world.checkers.journal.damaged = world.checkers.journal.stopped = True
    for stream in Stream:
        world.broker.replace(stream, f"new-{stream}")
    world.snapshots.clear()
    pods = world.checkers.history.pods
    for delegate in [pod for pod in pods.values() if pod.proxy_uid and not pod.local]:
        for pod in (pods[delegate.proxy_uid], delegate):
            api = world.clusters[pod.cluster].api
            await send(partial(api.delete, PODS, pod.name, namespace=NAMESPACE, uid=pod.uid))
    await asyncio.sleep(2)
    lease = world.plan.timings.lease
    for cluster in world.clusters.values():
        await send(partial(cluster.api.delete, LEASES, lease.name, namespace=lease.namespace))
    for process in world.processes.values():
        process.bring_up()
