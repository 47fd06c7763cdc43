"""Input of a what-if simulation: the external events of a period, and the recorded outcome.

A recording contains only events that would have occurred under any scheduler. It is created from
a log by `mcs.planning.what_if.recorder`, or from a workload by `create_recording`.
"""

from __future__ import annotations

from itertools import groupby
from typing import Final, NamedTuple

import msgspec

from mcs.events import ObservationFrame, subjects
from mcs.events.decisions import ClusterLost, ClusterRecovered, Policy, PolicyActivated
from mcs.events.observations import OperatorCommanded
from mcs.planning.engine import create_state
from mcs.planning.what_if.outcome import Demand, Outcome, Supply
from mcs.planning.workload import Workload
from mcs.projections.serialization import dump
from mcs.quantities import Resources

UNTIL_DONE: Final = 1 << 62
"""Length of a recording that lasts until its last pod has finished."""


class Bound(NamedTuple):
    """A delegate that was bound to another node, or with other requests, than mcs had reserved.

    Attributes:
        reservation: The time, cluster and node of the reservation.
        node: The node that kube-scheduler chose.
        requests: The delegate's requests in the target cluster.
    """

    uid: str
    booked: tuple[int, str, str]
    node: str
    requests: Resources


Happening = (
    ObservationFrame | Bound | OperatorCommanded | ClusterLost | ClusterRecovered | PolicyActivated
)
"""The types of event that a recording can contain."""


class Fact(NamedTuple):
    """An event in a recording.

    Attributes:
        at_ms: The time since the start of the recording.
        sequence: The sequence number of the latest observation at that time.
        event: The event.
    """

    at_ms: int
    sequence: int
    what: Happening


class Recording(msgspec.Struct, frozen=True, kw_only=True):
    """The initial state, external events and outcome of a period in the log.

    Attributes:
        initial_state: The serialized state at the start.
        facts: The arrivals of elected pods, and the changes to nodes, other pods, objects and
            clusters.
        deleted_at_ms: The deletion time of each pod that was deleted before it finished, by uid.
        scheduler_lags: The sorted intervals in which the scheduler had not yet reacted to a change
            that concerned waiting pods.
        outcome: Where and when the pods really ran.
    """

    base: bytes
    facts: list[Fact]
    left: dict[str, int]
    lags: list[tuple[int, int]]
    outcome: Outcome


def faster(recording: Recording, factor: float) -> Recording:
    """Return a recording in which events occur `factor` times as fast, with unchanged durations."""

    def scale(at_ms: int) -> int:
        return round(at_ms / factor)

    replace, recorded = msgspec.structs.replace, recording.outcome
    return Recording(
        base=recording.base,
        facts=[
            fact._replace(at_ms=scale(fact.at_ms))
            for fact in recording.facts
            # Recorded bindings do not apply, because different pods share a node at this speed.
            if not isinstance(fact.what, Bound)
        ],
        left={uid: scale(at_ms) for uid, at_ms in recording.left.items()},
        lags=[(scale(begin_ms), scale(end_ms)) for begin_ms, end_ms in recording.lags],
        outcome=replace(
            recorded,
            length_ms=scale(recorded.length_ms),
            demand={
                uid: replace(pod, arrived_ms=scale(pod.arrived_ms))
                for uid, pod in recorded.demand.items()
            },
            supply=[
                replace(lifetime, begin_ms=scale(lifetime.begin_ms), end_ms=scale(lifetime.end_ms))
                for lifetime in recorded.supply
            ],
        ),
    )


def recording_of(workload: Workload) -> Recording:
    """Convert a workload to a recording that lasts until its last pod has finished."""
    facts = []
    for (second, source), pods in groupby(workload.pods, lambda p: (p.arrival_s, p.source)):
        events = tuple(pod.to_observation(second) for pod in pods)
        frame = ObservationFrame(cluster=source, channel=subjects.PROXY, events=events)
        facts.append(Fact(second * 1000, 1, frame))
    return Recording(
        base=dump(create_state(workload.clusters, Policy())),
        facts=facts,
        left={},
        lags=[],
        outcome=Outcome(
            length_ms=UNTIL_DONE,
            demand={
                pod.name: Demand(
                    source=pod.source,
                    requests=pod.shape.requests,
                    arrived_ms=pod.arrival_s * 1000,
                    length_ms=pod.duration_s * 1000,
                )
                for pod in workload.pods
            },
            supply=[
                Supply(cluster.name, node, 0, UNTIL_DONE)
                for cluster in workload.clusters
                for node in cluster.nodes
            ],
            stays=[],
            waiting={},
        ),
    )
