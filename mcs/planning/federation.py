"""A federation on counted time: the scheduler's own state and cycles, without a log.

What agents would report is folded into its state directly.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from mcs.decisions.cycle import decide
from mcs.events import subjects
from mcs.events.decisions import Decision, PodPlaced, Policy, PolicyActivated
from mcs.events.frames import SCHEMA, ObservationFrame
from mcs.events.observations import ObjectObserved, Observation
from mcs.names import ALL_SOURCES
from mcs.planning.workload import Cluster
from mcs.projections.decision_folds import fold_decision, fold_decisions
from mcs.projections.membership import Channel, Member
from mcs.projections.observation_folds import OBSERVED
from mcs.projections.state import RULES, State

NAMESPACE: Final = "default"  # takes delegates in every cluster
_HOME: Final = ObjectObserved(
    kind="Namespace", name=NAMESPACE, namespace=NAMESPACE, value=ALL_SOURCES
)


class Federation:
    """Clusters that have joined, with their nodes."""

    def __init__(self, clusters: Sequence[Cluster], policy: Policy) -> None:
        self.state = State()
        activated = PolicyActivated(rules=RULES, schema=SCHEMA, version="", policy=policy)
        fold_decision(self.state, activated, 1)
        members = [
            Member(
                name=cluster.name,
                uid=cluster.name,
                epoch=1,
                roles=("source", "target"),
                channels={subjects.CAPACITY: Channel(completed=1)},
            )
            for cluster in clusters
        ]
        self.state.membership.restore(members)
        for cluster in clusters:
            self.observe(cluster.name, subjects.CAPACITY, _HOME, *cluster.nodes)

    @classmethod
    def of(cls, state: State) -> Federation:
        """One that goes on from this state, and changes it."""
        found = cls.__new__(cls)
        found.state = state
        return found

    def observe(self, cluster: str, channel: str, *events: Observation) -> None:
        """Take what a cluster's agent would report."""
        frame = ObservationFrame(cluster=cluster, channel=channel, events=events)
        for event in events:
            problem = OBSERVED[type(event)](self.state, frame, 1, event)
            assert problem is None, problem


def settle(state: State) -> list[Decision]:
    """Let the scheduler decide until nothing is left to decide; returns all decisions."""
    decided: list[Decision] = []
    done = False
    while not done:
        events, whole = decide(state)
        state.cycle += 1
        fold_decisions(state, events, state.decided.sequence + 1)
        decided += events
        # Members beyond the size of a group follow it in the next cycle.
        grouped = state.backlog.queue.groups and any(isinstance(each, PodPlaced) for each in events)
        done = whole and not grouped
    return decided
