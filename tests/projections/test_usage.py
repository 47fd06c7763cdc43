"""Compares the usage meter with a naive message-by-message sum over random histories."""

import pytest

from mcs.events.observations import Phase
from mcs.log.positions import StreamPositions
from mcs.log.reader import fold
from mcs.projections.listeners import PlacementListener
from mcs.projections.state import State
from mcs.projections.usage import UsageKey, add_usage_totals, to_usage_hours
from mcs.projections.usage_meter import UsageMeter
from mcs.quantities import PODS
from tests.log_builder import World, delegate, node, proxy
from tests.random_histories import RandomWorld
from tests.support.logs import WorldLog


class StepwiseSum(PlacementListener):
    """A listener that adds up, message by message, what pods hold until the next message."""

    def __init__(self):
        self.summed = {}
        self.users = {}
        self.last_ms = 0
        self.resized = {}

    def after_placement_events(self, state, placements):
        for each in filter(None, map(state.ledger.placements.get, placements)):
            owner = state.backlog.proxies.get(each.uid)
            if owner and each.seen and each.seen.node:
                is_resized = owner.requests.get("cpu") != each.requests.get("cpu")
                actual = each.seen.requests.get("cpu")
                self.resized[each.id] = {"cpu": actual} if is_resized and actual else {}

    def before_observation(self, state, message):
        self.add_elapsed_time(state)

    def before_decision(self, state, message):
        # Unreadable observations advance the time without a call of the listener.
        self.add_elapsed_time(state)

    def add_elapsed_time(self, state):
        held, now_ms = self.held(state), state.now_ns // 1_000_000
        passed_ms, self.last_ms = now_ms - self.last_ms, now_ms
        self.summed = add_usage_totals(self.summed, {
            holder: {name: amount * passed_ms for name, amount in amounts.items()}
            for holder, amounts in held.items()
        })  # fmt: skip

    def held(self, state):
        found, users = {}, state.backlog.users
        live = [each for each in state.ledger.placements.values() if each.holds_capacity]
        # Random histories may change a pod's creator, which is impossible in a real cluster.
        self.users = {each.id: self.users.get(each.id, users.get(each.uid, "")) for each in live}
        for each in live:
            holder = UsageKey(each.source, each.namespace, self.users[each.id], each.target)
            found = add_usage_totals(
                found, {holder: {**each.requests, **self.resized.get(each.id, {}), PODS: 1}}
            )
        for cluster in state.inventory.pods.rows:
            key = UsageKey(cluster, "default", "", cluster, is_elected=False)
            for _, _, requests, *_ in state.inventory.pods.iterate(state.inventory.usage[cluster]):
                found = add_usage_totals(found, {key: {**requests, PODS: 1}})
        return found


@pytest.mark.parametrize("seed", range(20))
async def test_the_usage_meter_gives_the_same_totals_as_summing_usage_after_every_message(seed):
    log = WorldLog(RandomWorld(seed).run(300)).connection
    meter, expected = UsageMeter(), StepwiseSum()
    state = State(meter, expected)
    await fold(log, state, await StreamPositions.from_log(log))
    expected.add_elapsed_time(state)
    assert to_usage_hours(meter.get_totals(state.now_ns // 1_000_000)) == to_usage_hours(
        expected.summed
    )
    targets = {}
    for holder, amounts in expected.held(state).items():
        if holder.is_elected:
            targets[holder.target] = targets.get(holder.target, 0) + amounts[PODS]
    assert meter.running == targets


@pytest.mark.parametrize(("granted", "core_s"), [(800, 2 + 8), (200, 2 + 2)])
async def test_usage_and_free_capacity_follow_a_resize_that_the_target_has_accepted(
    granted, core_s
):
    world = World()
    world.join("c1", roles=("source",))
    world.join("c2", node(cpu=1000))
    world.proxies("c1", proxy(cpu=200))
    world.cycle()
    world.delegates("c2", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING))
    world.tick(times=10)

    world.proxies("c1", proxy(cpu=800, digest="d2"))
    world.cycle()
    resized = delegate("u1.1", node="n1", phase=Phase.RUNNING, requests={"cpu": granted})
    world.delegates("c2", "c1", resized)
    world.tick(times=10)
    world.mark()
    meter = UsageMeter()
    state, log = State(meter), WorldLog(world).connection
    await fold(log, state, await StreamPositions.from_log(log))

    [row] = to_usage_hours(meter.get_totals(state.now_ns // 1_000_000))
    assert row.core_hours * 3600 == pytest.approx(core_s, abs=0.05)
    assert state.inventory.placed["u1.1"].requests == {"cpu": granted}
