"""Finds the log messages that are the evidence for a cluster's verdict on a pod.

A verdict is based on facts, such as the capacity of a node. The state contains these facts but not
the messages that they came from, so this module maps events to the facts that they change.
"""

from __future__ import annotations

from bisect import bisect_right
from typing import Final, NamedTuple

from mcs.decisions.placement.verdict_basis import Fact
from mcs.events import subjects
from mcs.events.decisions import ClusterLost, ClusterRecovered, Decision, PodPlaced
from mcs.events.observations import (
    ClusterJoined,
    ClusterLeft,
    DelegateGone,
    DelegateObserved,
    DelegateRejected,
    NodeGone,
    NodeObserved,
    Observation,
    OperatorAction,
    OperatorCommanded,
    PodGone,
    PodObserved,
    PodsObserved,
    ProxyObserved,
    ResyncCompleted,
    ResyncStarted,
    VirtualNodeObserved,
)
from mcs.log.positions import StreamPositions
from mcs.ports import Stream
from mcs.text.log_lines import LogLine

_CORDONS: Final = {OperatorAction.CORDON, OperatorAction.UNCORDON}


class LogMessageRef(NamedTuple):
    """The stream and the sequence that identify one message of the log."""

    stream: Stream
    sequence: int


class VerdictEvidenceIndex:
    """An index from each fact, such as a node's capacity, to the messages that changed it."""

    def __init__(self) -> None:
        self._sequences: dict[Fact, tuple[Stream, list[int]]] = {}
        self._placed: dict[str, int] = {}

    def add(self, line: LogLine) -> None:
        """Index one event. The events of each stream must be added in order."""
        if isinstance(line.event, PodPlaced):
            self._placed[line.event.placement] = line.sequence
        for fact in get_facts_changed_by_line(line):
            self._sequences.setdefault(fact, (line.stream, []))[1].append(line.sequence)

    def get_placement_sequence(self, placement: str) -> int:
        """Return the sequence of the decision that created a placement, or 0 if it is unknown."""
        return self._placed.get(placement, 0)

    def find_last_change(self, fact: Fact, position: StreamPositions) -> LogMessageRef | None:
        """Return the last message up to `position` that changed a fact behind a verdict.

        The result is None if no such message was indexed.
        """
        if fact not in self._sequences:
            return None
        stream, sequences = self._sequences[fact]
        upto = position.decisions if stream is Stream.DECISIONS else position.observations
        count = bisect_right(sequences, upto)
        return LogMessageRef(stream, sequences[count - 1]) if count else None


def get_facts_changed_by_line(line: LogLine) -> tuple[Fact, ...]:
    """Return the facts, such as a node's capacity, that a log line's event changes."""
    if line.event is None:
        return ()
    return get_facts_changed_by_event(
        line.event, line.clusters[0] if line.clusters else "", line.subject
    )


def get_facts_changed_by_event(
    event: Observation | Decision, source: str, subject: str
) -> tuple[Fact, ...]:
    """Return the facts, such as a node's capacity, that an event changes.

    `source` is the cluster that observed the event.
    """
    if isinstance(event, PodsObserved):
        return tuple(("charge", f"{source}/{uid}") for uid in event.uid)
    fact = _get_fact(event, source, subject)
    return (fact,) if fact is not None else ()


def _get_fact(event: Observation | Decision, source: str, subject: str) -> Fact | None:
    """Return the input of verdicts that an event changes, or None if it changes none."""
    fact: Fact | None = None
    match event:
        case NodeObserved() | NodeGone():
            fact = ("node", source, event.name)
        case PodObserved() | PodGone():
            fact = ("charge", f"{source}/{event.uid}")
        case DelegateObserved() | DelegateRejected() | DelegateGone():
            fact = ("charge", event.placement)
        case ProxyObserved():
            fact = ("proxy", event.uid)
        case VirtualNodeObserved():
            fact = ("virtual", source, event.target)
        case ClusterJoined():
            fact = ("joined", source)
        case ClusterLeft():
            fact = ("left", source)
        case ResyncStarted() | ResyncCompleted():
            about_nodes = subject == subjects.observation(source, subjects.CAPACITY)
            fact = ("capacity", source) if about_nodes else None
        case OperatorCommanded():
            fact = ("cordon", event.cluster) if event.verb in _CORDONS else None
        case ClusterLost() | ClusterRecovered():
            fact = ("lost", event.cluster)
    return fact
