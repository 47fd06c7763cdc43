"""Runs of pods, as a state goes through them that is folded from the log.

A run lasts as long as it holds capacity: from the decision that places the pod until its delegate
has ended. One that needed a new node begins there. Placements that never started are no runs.
How long pods of a kind usually run, the state itself remembers (``mcs.projections.run_history``).
"""

from __future__ import annotations

from collections.abc import Iterable

import msgspec

from mcs.names import get_prospective_pool
from mcs.projections.listeners import PlacementListener
from mcs.projections.placement import Placement
from mcs.projections.state import State
from mcs.quantities import Resources


class Run(msgspec.Struct, kw_only=True):
    """One placement of a pod. Times are Unix milliseconds, by the clock of the log's server.

    ``node`` and ``requests``: as booked, then as its delegate was bound. ``placed_ms``: 0 if that
    was before the first state; ``ended_ms``: 0 while it runs; ``deleted``: it did not end by
    itself.
    """

    uid: str
    source: str
    namespace: str
    name: str
    requests: Resources
    target: str
    node: str
    placed_ms: int
    started: bool = False
    ended_ms: int = 0
    deleted: bool = False

    @property
    def length_ms(self) -> int | None:
        """How long it lasts of itself; None: it was deleted, or its beginning or end is unknown."""
        known = self.placed_ms and self.ended_ms and not self.deleted
        return self.ended_ms - self.placed_ms if known else None


class RunTracker(PlacementListener):
    """A listener that records the runs of pods.

    Attributes:
        ended: The runs that have ended, in the order of their end.
        running: The other runs, by placement id. Some of them may not have started yet.
    """

    def __init__(self) -> None:
        self.ended: list[Run] = []
        self.running: dict[str, Run] = {}

    def on_attach(self, state: State) -> None:
        """Take over the runs that are in progress. Their start time is unknown."""
        self.update(state, state.ledger.placements, 0)

    def after_placement_events(self, state: State, placements: Iterable[str]) -> None:
        """Update the runs of these placements at the time of the last observation."""
        self.update(state, placements, state.now_ns // 1_000_000)

    def update(self, state: State, placements: Iterable[str], now_ms: int) -> None:
        """Begin, update or end the runs of these placements at the Unix time `now_ms`."""
        for id in placements:
            placement = state.ledger.placements.get(id)
            run = self.running.get(id)
            if placement is not None and placement.holds_capacity and _has_node(placement):
                if run is None:
                    run = self.running[id] = _begun(placement, now_ms)
                run.started = placement.started
                if (charge := state.inventory.placed.get(id)) is not None:
                    run.node, run.requests = charge.node, charge.requests
            elif run is not None:
                del self.running[id]
                self._end(run, placement, now_ms)

    def _end(self, run: Run, placement: Placement | None, now_ms: int) -> None:
        """``placement``: None if its pod is gone, too."""
        run.deleted = placement is None or placement.deleting or not placement.phase.ended
        run.started = run.started or (placement is not None and placement.started)
        if run.started:
            run.ended_ms = now_ms
            self.ended.append(run)


def _has_node(placement: Placement) -> bool:
    """Whether it does not wait for a node that its cluster has yet to add."""
    seen = placement.seen is not None and placement.seen.node
    return bool(seen) or not get_prospective_pool(placement.node)


def _begun(placement: Placement, now_ms: int) -> Run:
    return Run(
        uid=placement.uid,
        source=placement.source,
        namespace=placement.namespace,
        name=placement.name,
        requests=placement.requests,
        target=placement.target,
        node=placement.node,
        placed_ms=now_ms,
    )
