"""What pods held, compared with a sum over each moment of random histories."""

import pytest

from mcs.log.reader import Ends, fold
from mcs.projections.usage import Holder, hours, plus
from mcs.quantities import PODS
from mcs.query.cache.segment import Measured, Spacing, Stretch
from mcs.testing.fork import InlineFork
from tests.random_histories import RandomWorld
from tests.support.logs import WorldLog


class Summing(Measured):
    """Adds up, message by message, what is held until the next one."""

    def __init__(self):
        super().__init__(Stretch(Spacing(0, 0), InlineFork()))
        self.summed = {}
        self.users = {}

    def observe(self, sequence, subject, time_ns, data):
        before_ms, held = self.now_ns // 1_000_000, self.held()
        super().observe(sequence, subject, time_ns, data)
        passed_ms = self.now_ns // 1_000_000 - before_ms
        self.summed = plus(self.summed, {
            holder: {name: amount * passed_ms for name, amount in amounts.items()}
            for holder, amounts in held.items()
        })  # fmt: skip

    def held(self):
        found, users = {}, self.backlog.users
        live = [each for each in self.ledger.placements.values() if each.holds]
        # Random histories change who created a pod; nobody can.
        self.users = {each.id: self.users.get(each.id, users.get(each.uid, "")) for each in live}
        for each in live:
            holder = Holder(each.source, each.namespace, self.users[each.id], each.target)
            found = plus(found, {holder: {**each.requests, PODS: 1}})
        return found


@pytest.mark.parametrize("seed", range(20))
async def test_it_is_the_sum_over_all_moments(seed):
    log = WorldLog(RandomWorld(seed).run(300)).connection
    state = Summing()
    await fold(log, state, await Ends.of(log))
    assert hours(state.usage.upto(state.now_ns // 1_000_000)) == hours(state.summed)
    targets = {}
    for holder, amounts in state.held().items():
        targets[holder.target] = targets.get(holder.target, 0) + amounts[PODS]
    assert state.usage.running == targets
