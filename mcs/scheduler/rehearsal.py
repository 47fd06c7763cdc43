"""Evaluates an alternative placement policy on the live log, without appending anything.

A rehearsal follows the log like a standby scheduler. Before each cycle, it computes where the
alternative policy would place the pods that the cycle places. Both policies see the same state,
which only the real decisions change. To estimate the long-term effect of a policy on waiting times,
use `mcs what-if`.
"""

from __future__ import annotations

import logging
from collections import Counter

import msgspec

from mcs.decisions.cycle import compute_cycle_decisions
from mcs.errors import Unavailable
from mcs.events.decisions import PodPlaced
from mcs.log.merged_streams import MergedStreams
from mcs.log.positions import StreamPositions
from mcs.log.starting_state import load_starting_state
from mcs.ports import Clock, EventLog, Snapshots
from mcs.projections.state import DecodedDecision, Listener, State

REPORT_S = 3600.0
_POLL_S = 1.0
_MAX_MOVES = 6
_logger = logging.getLogger(__name__)


class PolicyRehearsal(Listener):
    """A listener that computes where an alternative policy would have placed each pod.

    `score` is the name of that scoring policy.

    Attributes:
        choices: The number of pods, by their actual target and the target that the other policy
            would have chosen. The latter is empty if that policy would not have placed the pod yet.
    """

    def __init__(self, score: str) -> None:
        self.choices: Counter[tuple[str, str]] = Counter()
        self._score = score
        # The targets that the alternative policy chooses in the current cycle, by pod UID.
        self._chosen: dict[str, str] = {}

    def before_decision(self, state: State, message: DecodedDecision) -> None:
        """Compare a frame's actual placements with those that the alternative policy would make."""
        if message.frame.index == 0:
            self._chosen = self._rehearse(state) if state.backlog.queue.count else {}
        for event in message.frame.events:
            if isinstance(event, PodPlaced):
                self.choices[event.target, self._chosen.get(event.uid, "")] += 1

    def _rehearse(self, state: State) -> dict[str, str]:
        """Return the target that the alternative policy would choose for each waiting pod.

        The state is left unchanged.
        """
        real = state.policy
        state.policy = msgspec.structs.replace(real, score=self._score)
        try:
            events = compute_cycle_decisions(state)
        finally:
            state.policy = real
            # The trial run of the alternative policy has added its bookings to the capacity
            # caches. Clear the caches, so that those bookings do not affect real decisions.
            state.inventory.drop_caches()
        return {event.uid: event.target for event in events if isinstance(event, PodPlaced)}

    def summarize_differences(self) -> str:
        """Summarize in one sentence how the alternative policy's placements differ so far."""
        same = sum(
            count for (actual, rehearsed), count in self.choices.items() if actual == rehearsed
        )
        moves = [
            f"{count:,} {actual} → {rehearsed or 'none yet'}"
            for (actual, rehearsed), count in self.choices.most_common()
            if actual != rehearsed
        ]
        more = [f"{len(moves) - _MAX_MOVES} others"] if len(moves) > _MAX_MOVES else []
        differences = f"; differences: {', '.join(moves[:_MAX_MOVES] + more)}" if moves else ""
        total = self.choices.total()
        agreement = f"{same:,} of {total:,} pods in the same cluster"
        return f"{self._score} would have placed {agreement}{differences}"


async def rehearse_policy(
    log: EventLog, snapshots: Snapshots | None, clock: Clock, policy_name: str
) -> None:
    """Compare an alternative policy with the live decisions until cancelled.

    `policy_name` is the name of that scoring policy. A report is logged every hour and on exit.

    Raises:
        LogLost: The log has lost messages or was replaced.
    """
    ends = await StreamPositions.from_log(log)
    state = await load_starting_state(log, snapshots, ends, whole=False)
    rehearsal = PolicyRehearsal(policy_name)
    state.add_listener(rehearsal)
    reported_s = clock.monotonic()
    _logger.info("rehearsing %s starting at decision %d", policy_name, state.decided.sequence)
    try:
        while True:
            streams = MergedStreams(log, state)
            try:
                await streams.open()
                while True:
                    await streams.fold_next_decisions(timeout_s=_POLL_S)
                    if clock.monotonic() - reported_s >= REPORT_S:
                        reported_s = clock.monotonic()
                        _logger.info(rehearsal.summarize_differences())
            except Unavailable as error:
                _logger.warning("the log cannot be reached: %s; trying again", error)
                await clock.sleep(_POLL_S)
            finally:
                await streams.close()
    finally:
        _logger.info(rehearsal.summarize_differences())
