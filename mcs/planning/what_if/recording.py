"""A recording: what happened that no scheduler decided, and what became of the pods.

It comes from a log (``mcs.planning.what_if.recorder``) or from a trace, and can be decided again
(``mcs.planning.what_if.rerun``).
"""

from __future__ import annotations

from itertools import groupby
from typing import Final, NamedTuple

import msgspec

from mcs.events import ObservationFrame, subjects
from mcs.events.decisions import ClusterLost, ClusterRecovered, Policy, PolicyActivated
from mcs.events.observations import OperatorCommanded
from mcs.planning.federation import Federation
from mcs.planning.playback import arrival
from mcs.planning.what_if.outcome import Demand, Outcome, Supply
from mcs.planning.workload import Workload
from mcs.projections.serialization import dump
from mcs.quantities import Resources

UNTIL_DONE: Final = 1 << 62
"""The length of a recording that lasts until nothing runs any more."""


class Bound(NamedTuple):
    """A kube-scheduler bound a delegate otherwise than it was ``booked``: (when, cluster, node)."""

    uid: str
    booked: tuple[int, str, str]
    node: str
    requests: Resources


Happening = (
    ObservationFrame | Bound | OperatorCommanded | ClusterLost | ClusterRecovered | PolicyActivated
)


class Fact(NamedTuple):
    """What happened ``at_ms`` after the beginning. ``sequence``: the last observation then."""

    at_ms: int
    sequence: int
    what: Happening


class Recording(msgspec.Struct, frozen=True, kw_only=True):
    """What a log recorded. ``base``: the state at the beginning. ``facts``: how nodes, other pods,
    objects and clusters changed, and which pods arrived. ``left``: when pods were deleted that had
    not ended. ``lags``: from when until when news for waiting pods went unanswered, in order.
    ``outcome``: what became of the pods.
    """

    base: bytes
    facts: list[Fact]
    left: dict[str, int]
    lags: list[tuple[int, int]]
    outcome: Outcome


def faster(recording: Recording, factor: float) -> Recording:
    """The same in a shorter time, but for how long pods run: so pods arrive ``factor`` times as
    fast.
    """

    def sooner(at_ms: int) -> int:
        return round(at_ms / factor)

    replace, before = msgspec.structs.replace, recording.outcome
    return Recording(
        base=recording.base,
        facts=[
            fact._replace(at_ms=sooner(fact.at_ms))
            for fact in recording.facts
            if not isinstance(fact.what, Bound)  # other pods meet on the nodes now
        ],
        left={uid: sooner(at_ms) for uid, at_ms in recording.left.items()},
        lags=[(sooner(begin_ms), sooner(end_ms)) for begin_ms, end_ms in recording.lags],
        outcome=replace(
            before,
            length_ms=sooner(before.length_ms),
            demand={
                uid: replace(pod, arrived_ms=sooner(pod.arrived_ms))
                for uid, pod in before.demand.items()
            },
            supply=[
                replace(each, begin_ms=sooner(each.begin_ms), end_ms=sooner(each.end_ms))
                for each in before.supply
            ],
        ),
    )


def recording_of(workload: Workload) -> Recording:
    """A trace or a model as a recording, which lasts until nothing runs any more."""
    federation = Federation(workload.clusters, Policy())
    facts = []
    for (second, source), pods in groupby(workload.pods, lambda p: (p.arrival_s, p.source)):
        events = tuple(arrival(pod, second) for pod in pods)
        frame = ObservationFrame(cluster=source, channel=subjects.PROXY, events=events)
        facts.append(Fact(second * 1000, 1, frame))
    return Recording(
        base=dump(federation.state),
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
