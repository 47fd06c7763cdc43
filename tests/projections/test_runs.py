"""How long pods ran, read from a log."""

from mcs.events.observations import DelegateGone, End, Phase
from mcs.log.reader import Ends, fold
from mcs.projections.runs import Remembering
from mcs.projections.serialization import dump, restore
from tests.log_builder import World, delegate, deleted, node, proxy
from tests.stored_log import StoredLog


async def remembered(world):
    log, state = StoredLog.of(world), Remembering()
    await fold(log, state, await Ends.of(log))
    return state


def world_of(*uids):
    """A cluster in which pods with these names wait."""
    world = World()
    world.join("c1", node("n1"))
    world.proxies("c1", *(proxy(uid, name=f"pod-{uid}") for uid in uids))
    return world


async def test_a_run_lasts_from_its_placement_to_the_end_of_its_delegate():
    world = world_of("7", "8")
    one, two = world.cycle()
    world.delegates("c1", "c1", delegate(one.placement, phase=Phase.RUNNING))
    world.tick(60)
    world.delegates("c1", "c1", delegate(one.placement, phase=Phase.SUCCEEDED))
    state = await remembered(world)
    (run,) = state.runs.ended
    assert run.length_ms // 1000 == 60
    assert list(state.runs.running) == [two.placement]


async def test_what_was_deleted_or_never_started_says_nothing_about_lengths():
    world = world_of("7", "8")
    one, two = world.cycle()
    world.delegates("c1", "c1", delegate(one.placement, phase=Phase.RUNNING))
    world.proxies("c1", deleted("7"), deleted("8"))
    world.delegates("c1", "c1", *(
        DelegateGone(placement=each.placement, namespace="default", name="d", end=End.DELETED)
        for each in (one, two)
    ))  # fmt: skip
    state = await remembered(world)
    assert [(run.uid, run.length_ms) for run in state.runs.ended] == [("7", None)]


async def test_what_ran_before_the_first_state_has_no_length():
    world = world_of("7")
    (one,) = world.cycle()
    world.delegates("c1", "c1", delegate(one.placement, phase=Phase.RUNNING))
    state = Remembering()
    restore(dump(world.state), state)
    state.remember()
    world.delegates("c1", "c1", delegate(one.placement, phase=Phase.SUCCEEDED))
    log = StoredLog.of(world)
    await fold(log, state, await Ends.of(log))
    assert [(run.uid, run.length_ms) for run in state.runs.ended] == [("7", None)]
