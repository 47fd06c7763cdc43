"""Finds messages by what they are about, without reading the log.

For each event it notes hashes of what readers may look for, each with the message: twelve bytes.
Different texts may have the same hash, so the messages have to be looked at.
"""

from __future__ import annotations

from array import array
from collections.abc import Iterator
from typing import Final
from zlib import crc32

import numpy as np

from mcs.decisions.verdict_basis import Fact
from mcs.events import Decision, DecisionFrame, Observation, ObservationFrame
from mcs.events.decisions import (
    ClusterLost,
    ClusterRecovered,
    ClusterRemoved,
    PlacementDecision,
    PlacementWithdrawn,
    PodPlaced,
    ProxyDecision,
)
from mcs.events.observations import (
    DelegateConnected,
    DelegateDelayed,
    DelegateGone,
    DelegateObserved,
    DelegateRejected,
    DelegateReported,
    OperatorCommanded,
    ProxyDeleting,
    ProxyGone,
    ProxyObserved,
)
from mcs.ports import Stream
from mcs.query.cache.fact_sources import facts_in

_PROXY: Final = ProxyObserved | ProxyDeleting | ProxyGone
_DELEGATE: Final = (
    DelegateObserved
    | DelegateReported
    | DelegateConnected
    | DelegateDelayed
    | DelegateRejected
    | DelegateGone
)


def about_fact(fact: Fact) -> str:
    """The text of a fact on which verdicts are based."""
    return "/".join(fact)


def about_place(name: str) -> str:
    """The text of decisions in a cluster, or for a ``SOURCE/NAMESPACE``."""
    return f"@{name}"


def places_in(event: Observation | Decision) -> set[str]:
    """Where something is decided: clusters, and ``SOURCE/NAMESPACE``."""
    if isinstance(event, PodPlaced | PlacementWithdrawn | ProxyDecision):
        target = getattr(event, "target", event.source)
        return {event.source, target, f"{event.source}/{event.namespace}"}
    if isinstance(event, ClusterLost | ClusterRecovered | ClusterRemoved):
        return {event.cluster}
    return set()


class MessageIndex:
    """The messages of a part of the log. An elected pod has the texts ``NAMESPACE/NAME`` and its
    uid.
    """

    def __init__(self) -> None:
        self._keys = array("I")
        self._places = array("Q")

    def __len__(self) -> int:
        return len(self._keys)

    def note(self, sequence: int, subject: str, frame: DecisionFrame | ObservationFrame) -> None:
        """Note the events of one message."""
        source = frame.cluster if isinstance(frame, ObservationFrame) else ""
        place = 2 * sequence + (not source)
        for event in frame.events:
            for text in _texts(event, source, subject):
                self._keys.append(crc32(text.encode()))
                self._places.append(place)

    def find(self, text: str) -> list[tuple[Stream, int]]:
        """The messages about a text, each once, in the order in which they were noted."""
        keys = np.frombuffer(self._keys, np.uint32)
        found = np.flatnonzero(keys == crc32(text.encode())).tolist()
        places = dict.fromkeys(self._places[each] for each in found)
        streams = Stream.OBSERVATIONS, Stream.DECISIONS
        return [(streams[place % 2], place // 2) for place in places]

    def forget(self, count: int) -> None:
        """Forget the oldest entries."""
        del self._keys[:count], self._places[:count]


def _texts(event: Observation | Decision, source: str, subject: str) -> Iterator[str]:
    """By what an event is found."""
    if isinstance(event, _PROXY | ProxyDecision | PlacementDecision):
        yield event.uid
        yield f"{event.namespace}/{event.name}"
        if isinstance(event, PodPlaced):
            yield from (id.rpartition(".")[0] for id in event.victims if "." in id)
    elif isinstance(event, _DELEGATE):
        yield event.placement.rpartition(".")[0]
    elif isinstance(event, OperatorCommanded):
        yield f"{event.namespace}/{event.name}"
    yield from map(about_place, places_in(event))
    for fact in facts_in(event, source, subject):
        yield about_fact(fact)
