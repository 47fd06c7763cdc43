"""Logs in which a pod group has lost a node."""

import msgspec

from mcs.events.groups import ALWAYS_REPLACED
from mcs.events.observations import DelegateGone, End
from tests.decisions.gang_world import GangWorld, all_in
from tests.log_builder import deleted, node
from tests.support.delegate_reports import send

JOB = {"owner": "Job/a", "group": {"workload": "job/a", "retries": 6}}
SET = {"workload": "statefulset/a", "retries": ALWAYS_REPLACED}
REPLICAS = {"owner": "StatefulSet/a", "group": SET, "size": 1}
INFERRED = {"size": 1, "may_stay": True, "group": {**JOB["group"], "inferred": True}}
RAY = {**INFERRED, "group": {**SET, "inferred": True, "elastic": True}}
READY = msgspec.Raw(b'{"conditions":[{"type":"Ready","status":"True"}]}')
LATER = "2026-01-02T00:00:00Z"


def delete(world, uids):
    world.proxies("c1", *map(deleted, uids.split()))
    send(world, uids, DelegateGone, end=End.DELETED)
    world.remove(uids)


def start(kind, **policy):
    """Return a world in which four members fill c2."""
    world = GangWorld(0, 4, 0, **{"restart_after_s": 60, **policy})
    world.create("a0 a1 a2 a3", **kind)
    world.wait(5)
    assert world.place() == all_in("c2", "a0 a1 a2 a3")
    world.report("a0 a1 a2 a3")
    return world


def lose_node(kind, room=4, **policy):
    """Return a world in which the replacement b3 has no room in c2."""
    world = start(kind, **policy)
    delete(world, "a3")
    world.capacity("c2", node(cpu=600))
    world.capacity("c3", node(cpu=200 * room))
    world.create("b3", **kind)
    assert world.place() == {}
    return world


def wait_for_evictions(world, seconds):
    """Let time pass, and return the pods whose eviction is due."""
    world.wait(seconds)
    world.settle()
    world.wait(3)
    world.settle()
    world.restore_snapshot()
    return sorted(e.uid for e in world.state.ledger.placements.values() if e.is_due_for_eviction)


def get_recovery(world):
    return world.state.groups.get_recovery(("c1", "default", "train", 0))
