"""Finds the pod names for events that contain only a uid or the id of a placement."""

from __future__ import annotations

from typing import Final, NamedTuple

from mcs.errors import BadName
from mcs.events.decisions import Decision, PlacementDecision, PodPlaced, ProxyDecision
from mcs.events.observations import (
    Observation,
    OperatorCommanded,
    PodObserved,
    PodsObserved,
    ProxyDeleting,
    ProxyGone,
    ProxyObserved,
    Verb,
)
from mcs.names import split_placement
from mcs.projections.state import State
from mcs.text.phrases import Phrase, Span, phrase, pod, quiet

_SHOWN: Final = 8  # characters of a uid without a name


class Proxied(NamedTuple):
    """A proxy's cluster and name."""

    cluster: str
    namespace: str
    name: str


class Names:
    """Learns names from the events that contain them."""

    def __init__(self) -> None:
        self.proxies: dict[str, Proxied] = {}
        self._in_place: set[str] = set()  # placements of pods that run themselves, at home
        self._pods: dict[tuple[str, str], tuple[str, str]] = {}

    def learn_state(self, state: State) -> None:
        """Learn the names of all proxies with which a trimmed log begins."""
        for uid, proxy in state.backlog.proxies.items():
            self.proxies[uid] = Proxied(proxy.source, proxy.namespace, proxy.name)
        self._in_place |= {id for id, each in state.ledger.placements.items() if each.in_place}

    def learn(self, event: Observation | Decision, source: str = "") -> None:
        """Learn the names in an event; ``source`` is the cluster that observed it."""
        match event:
            case ProxyObserved() | ProxyDeleting() | ProxyGone():
                self.proxies[event.uid] = Proxied(source, event.namespace, event.name)
            case PlacementDecision() | ProxyDecision():
                self.proxies[event.uid] = Proxied(event.source, event.namespace, event.name)
                if isinstance(event, PodPlaced) and event.in_place:
                    self._in_place.add(event.placement)
            case PodObserved():
                self._pods[source, event.uid] = (event.namespace, event.name)
            case PodsObserved() if event.fits:
                for each in event.each():
                    self._pods[source, each.uid] = (each.namespace, each.name)
            case _:
                pass  # contains no name

    def subject_of(self, event: Observation | Decision) -> tuple[str, Proxied | None]:
        """Uid and name of the proxy that an event concerns; an empty uid where it concerns none."""
        match event:
            case ProxyObserved() | ProxyDeleting() | ProxyGone():
                return event.uid, self.proxies.get(event.uid)
            case PlacementDecision() | ProxyDecision():
                return event.uid, Proxied(event.source, event.namespace, event.name)
            case OperatorCommanded(verb=Verb.RELEASE):
                named = Proxied(event.cluster, event.namespace, event.name)
                uids = [uid for uid, known in self.proxies.items() if known == named]
                return (uids[-1] if uids else ""), named
            case _:
                uid, _ = split(getattr(event, "placement", ""))
                return uid, self.proxies.get(uid)

    def of_placement(self, placement: str) -> tuple[Span, int]:
        """The name of a placement's proxy, and the number of the attempt."""
        uid, attempt = split(placement)
        known = self.proxies.get(uid)
        shown = pod(known.namespace, known.name) if known else quiet(f"proxy {uid[:_SHOWN]}…")
        return shown, attempt

    def of_delegate(self, placement: str) -> Phrase:
        """What a placement's delegate is called: as the pod itself, where it runs at home."""
        whose, attempt = self.of_placement(placement)
        role = "" if placement in self._in_place else "delegate of "
        return phrase(role, whose, quiet(f" (attempt {attempt})") if attempt > 1 else "")

    def of_pod(self, cluster: str, uid: str) -> Span:
        """The name of a pod that is neither proxy nor delegate."""
        known = self._pods.get((cluster, uid))
        return pod(*known) if known else quiet(f"{uid[:_SHOWN]}…")

    def of_victims(self, event: PodPlaced) -> list[Phrase]:
        """The names of the pods that make room for one."""
        return [
            phrase(self.of_placement(id)[0] if split(id)[1] else self.of_pod(event.target, id))
            for id in event.victims
        ]

    def forget_pod(self, cluster: str, uid: str) -> None:
        """Forget a pod after its last event."""
        self._pods.pop((cluster, uid), None)


def split(placement: str) -> tuple[str, int]:
    """A placement's proxy and attempt, if it is valid."""
    try:
        return split_placement(placement)
    except BadName:
        return placement, 0
