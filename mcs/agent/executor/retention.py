"""Removal of ended placements from a target's ledger.

A target cannot wait for the release of the proxy, because many placements never get one. A local
pod has no proxy, and the release of a pod that moved on is addressed to its last target.
"""

from __future__ import annotations

from typing import Final

from mcs.agent.context import AgentContext
from mcs.events import Decision, Observation
from mcs.ports import StoredMessage, Stream
from mcs.projections.placement import Placement, PlacementDesiredState

RETENTION_S: Final = 600.0
"""How long an ended placement is kept, so that a delegate that appears late is still deleted."""


def has_placement_ended(placement: Placement) -> bool:
    """Return whether a placement without a delegate needs no further action.

    A release can arrive after its placement was forgotten. It then creates a record without a
    source, about which the executor has nothing to report.
    """
    return placement.stage.is_final or (
        placement.intent is PlacementDesiredState.RELEASED and not placement.source
    )


class EndedPlacementPruner:
    """A tracker that drops each pod's ended placements from the ledger after a retention period.

    Create it before the ledger starts reading, so that it misses no event.
    """

    def __init__(self, context: AgentContext) -> None:
        assert context.placements is not None, "only a target has a ledger of its delegates"
        self._placements = context.placements
        self._cluster_status = context.cluster_status
        self._pods = context.pods
        self._clock = context.clock
        # For each pod uid, the log sequence of the most recent observation about any delegate of
        # that pod.
        self._last_observed: dict[str, int] = {}
        # The monotonic time at which each pod's placements can be dropped, by pod uid.
        self._due_s: dict[str, float] = {}
        self._placements.subscribe(self._on_event)

    def forget_expired_placements(self, placement: Placement) -> float | None:
        """Forget all placements of a pod once they have been over for `RETENTION_S`.

        Returns:
            The seconds after which to call this method again. None if the placements were
            forgotten, or if one of them is still in use, whose end causes another call.
        """
        uid, ledger = placement.uid, self._placements.ledger
        if any(
            not has_placement_ended(each) or each.id in self._pods.delegates
            for each in ledger.list_attempts(uid)
        ):
            return None
        if (
            placement.intent is not PlacementDesiredState.RELEASED
            and not self._is_known_to_scheduler(uid)
        ):
            return RETENTION_S / 10
        now_s = self._clock.monotonic()
        due_s = self._due_s.setdefault(uid, now_s + RETENTION_S)
        if now_s < due_s:
            return due_s - now_s
        del self._due_s[uid]
        self._last_observed.pop(uid, None)
        ledger.remove_placements_of_proxy(uid)
        return None

    def _is_known_to_scheduler(self, uid: str) -> bool:
        """Return whether the scheduler has read all observations of the pod's delegates.

        Until then, a compaction can restate the placement as wanted. Without the record of its end,
        the executor would create the delegate a second time.
        """
        read = max(
            self._cluster_status.last_decided_observation_sequence,
            self._placements.decisions.newest_based_on,
        )
        return self._last_observed.get(uid, 0) <= read

    def _on_event(
        self, stored: StoredMessage, _event: Decision | Observation, placement: Placement | None
    ) -> None:
        if placement is None:
            return
        self._due_s.pop(placement.uid, None)
        if Stream.of(stored.subject) is Stream.OBSERVATIONS:
            self._last_observed[placement.uid] = stored.sequence
