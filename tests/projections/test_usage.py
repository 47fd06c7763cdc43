"""Compares the usage meter with a naive message-by-message sum over random histories."""

import pytest

from mcs.log.reader import StreamPositions, fold
from mcs.projections.state import Listener, State
from mcs.projections.usage import UsageKey, UsageMeter, add_usage_totals, to_usage_hours
from mcs.quantities import PODS
from tests.random_histories import RandomWorld
from tests.support.logs import WorldLog


class StepwiseSum(Listener):
    """A listener that adds up, message by message, what pods hold until the next message."""

    def __init__(self):
        self.summed = {}
        self.users = {}
        self.last_ms = 0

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
            found = add_usage_totals(found, {holder: {**each.requests, PODS: 1}})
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
        targets[holder.target] = targets.get(holder.target, 0) + amounts[PODS]
    assert meter.running == targets
