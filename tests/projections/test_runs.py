"""Tests for tracking the runs of pods while the log is folded."""

from mcs.events.observations import DelegateGone, End, Phase
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold
from mcs.projections.runs import RunTracker
from mcs.projections.serialization import deserialize_state, serialize_state
from mcs.projections.state import State
from tests.log_builder import World, delegate, deleted, node, proxy
from tests.stored_log import StoredLog


async def track_runs(world):
    log, runs = StoredLog.of(world), RunTracker()
    await fold(log, State(runs), await StreamPositions.from_log(log))
    return runs


def world_of(*uids):
    """A cluster in which pods with these names wait."""
    world = World()
    world.join("c1", node("n1"))
    world.proxies("c1", *(proxy(uid, name=f"pod-{uid}") for uid in uids))
    return world


async def test_a_pods_run_time_is_measured_from_its_placement_to_the_end_of_its_delegate():
    world = world_of("7", "8")
    one, two = world.cycle()
    world.delegates("c1", "c1", delegate(one.placement, phase=Phase.RUNNING))
    world.tick(60)
    world.delegates("c1", "c1", delegate(one.placement, phase=Phase.SUCCEEDED))
    runs = await track_runs(world)
    (run,) = runs.ended
    assert run.length_ms // 1000 == 60
    assert list(runs.running) == [two.placement]


async def test_deleted_and_never_started_pods_have_no_run_duration():
    world = world_of("7", "8")
    one, two = world.cycle()
    world.delegates("c1", "c1", delegate(one.placement, phase=Phase.RUNNING))
    world.proxies("c1", deleted("7"), deleted("8"))
    world.delegates("c1", "c1", *(
        DelegateGone(placement=each.placement, namespace="default", name="d", end=End.DELETED)
        for each in (one, two)
    ))  # fmt: skip
    runs = await track_runs(world)
    assert [(run.uid, run.length_ms) for run in runs.ended] == [("7", None)]


async def test_a_pod_that_was_placed_before_the_run_tracker_started_has_no_run_duration():
    world = world_of("7")
    (one,) = world.cycle()
    world.delegates("c1", "c1", delegate(one.placement, phase=Phase.RUNNING))
    state, runs = deserialize_state(serialize_state(world.state)), RunTracker()
    state.add_listener(runs)
    world.delegates("c1", "c1", delegate(one.placement, phase=Phase.SUCCEEDED))
    log = StoredLog.of(world)
    await fold(log, state, await StreamPositions.from_log(log))
    assert [(run.uid, run.length_ms) for run in runs.ended] == [("7", None)]
