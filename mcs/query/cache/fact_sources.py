"""Finds the log messages behind a verdict: for each fact, the latest message about it.

A state holds facts, not where they came from. A reader of the log notes that here, for each fact
that a verdict may be based on.
"""

from __future__ import annotations

from bisect import bisect_right
from typing import Final, NamedTuple

from mcs.decisions.verdict_basis import Fact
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
    OperatorCommanded,
    PodGone,
    PodObserved,
    PodsObserved,
    ProxyObserved,
    ResyncCompleted,
    ResyncStarted,
    Verb,
    VirtualNodeObserved,
)
from mcs.ports import Stream
from mcs.projections.state import State
from mcs.text.log_lines import LogLine

_CORDONS: Final = {Verb.CORDON, Verb.UNCORDON}


class Position(NamedTuple):
    """A position in both streams: the last sequence folded of each."""

    decision: int
    observation: int

    @classmethod
    def of(cls, state: State) -> Position:
        """The position of a state."""
        return cls(state.decided.sequence, state.observed.sequence)


class MessageRef(NamedTuple):
    """One message."""

    stream: Stream
    sequence: int


class FactSources:
    """Sequences of messages, by the fact that they are about."""

    def __init__(self) -> None:
        self._said: dict[Fact, tuple[Stream, list[int]]] = {}
        self._placed: dict[str, int] = {}

    def note(self, line: LogLine) -> None:
        """Add one line of the log. Lines of a stream must come in order."""
        if isinstance(line.event, PodPlaced):
            self._placed[line.event.placement] = line.sequence
        for fact in facts_of(line):
            self._said.setdefault(fact, (line.stream, []))[1].append(line.sequence)

    def placed(self, placement: str) -> int:
        """The sequence of the decision that made a placement; 0: none."""
        return self._placed.get(placement, 0)

    def behind(self, fact: Fact, position: Position) -> MessageRef | None:
        """The latest message about a fact at a position; None: there is none."""
        if fact not in self._said:
            return None
        stream, sequences = self._said[fact]
        upto = position.decision if stream is Stream.DECISIONS else position.observation
        count = bisect_right(sequences, upto)
        return MessageRef(stream, sequences[count - 1]) if count else None


def facts_of(line: LogLine) -> tuple[Fact, ...]:
    """The facts that a line is about."""
    if line.event is None:
        return ()
    return facts_in(line.event, line.clusters[0] if line.clusters else "", line.subject)


def facts_in(event: Observation | Decision, source: str, subject: str) -> tuple[Fact, ...]:
    """The facts that an event is about; ``source``: the cluster that observed it."""
    if isinstance(event, PodsObserved):
        return tuple(("charge", f"{source}/{uid}") for uid in event.uid)
    fact = _fact(event, source, subject)
    return (fact,) if fact is not None else ()


def _fact(event: Observation | Decision, source: str, subject: str) -> Fact | None:
    fact: Fact | None = None  # no verdict is based on it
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
