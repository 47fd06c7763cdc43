"""Replays a federation's log beside its scheduler, and checks every cycle.

At each cycle the state must have the digest that the scheduler wrote into its frames, and deciding
in that state must give the same frames, byte for byte. So every test that reads the log this way
also checks that replay gives the scheduler's states (invariant I3) and its decisions (I4).
"""

import contextlib

from mcs.adapters.process.clock import SystemClock
from mcs.events.decisions import PodPlaced
from mcs.log.merged_streams import MergedStreams
from mcs.log.positions import StreamPositions
from mcs.projections.state import State
from simulator.checkers.replay import ReplayChecker
from simulator.checkers.violations import Violations
from tools.polling import eventually


class StrictChecker(ReplayChecker):
    """The simulator's checker, but a violation fails the test at once and names the frame.

    Attributes:
        placed: All `PodPlaced` events, each with the number of its cycle.
    """

    def __init__(self):
        self.violations = Violations(SystemClock())
        super().__init__(self.violations)
        self.placed = []

    def after_decision(self, state, message):
        super().after_decision(state, message)
        placed = (event for event in message.frame.events if isinstance(event, PodPlaced))
        self.placed += [(message.frame.cycle, event) for event in placed]
        assert not self.violations.found, "; ".join(map(str, self.violations.found))


class ReplayedLog:
    """A replay of the log whose state `read_to` advances."""

    def __init__(self, log):
        self.checker = StrictChecker()
        self.state = State(self.checker)
        self._history = MergedStreams(log, self.state)

    async def open(self, ends):
        """Read to the ends that the log had when the test started to read."""
        await self._history.open()
        while self.state.decided.sequence < ends.decisions:
            await self._history.fold_next_decisions(timeout_s=1.0)

    async def close(self):
        await self._history.close()

    async def read_to(self, what, condition, timeout_s=60.0):
        """Read the log until `condition(state)` is true, and return its result."""

        async def check_or_read():
            if not (found := condition(self.state)):
                await self._history.fold_next_decisions(timeout_s=1.0)
            return found

        return await eventually(check_or_read, what=what, timeout_s=timeout_s, interval_s=0)

    def epoch(self, cluster):
        return self.state.membership.members[cluster].epoch


@contextlib.asynccontextmanager
async def replayed_log(federation):
    """Replay the log of a federation from its beginning."""
    log = await federation.connect()
    made = ReplayedLog(log)
    try:
        await made.open(await StreamPositions.from_log(log))
        yield made
    finally:
        await made.close()
        await log.close()


def nodes(state, cluster):
    return state.inventory.nodes.get(cluster, {})


def used(state, cluster, node):
    """Return the nonzero requests and the number of pods that are charged to a node."""
    return {
        name: amount for name, amount in state.inventory.get_used(cluster, node).items() if amount
    }


def proxy(state, source, namespace, name):
    """Return the proxy of this name, or None."""
    found = state.backlog.find(source, namespace, name)
    return found[-1] if found else None
