"""Lookup of pod names for events that contain only a uid or a placement id."""

from __future__ import annotations

from collections.abc import Container
from typing import Final, NamedTuple

from mcs.errors import BadName
from mcs.events.decisions import Decision, PlacementDecision, PodPlaced, ProxyDecision
from mcs.events.observations import (
    Observation,
    OperatorAction,
    OperatorCommanded,
    PodObserved,
    PodsObserved,
    ProxyDeleting,
    ProxyGone,
    ProxyObserved,
)
from mcs.names import split_placement_id
from mcs.projections.state import State
from mcs.text.styled_text import StyledText, TextSpan, build_text, quiet, style_pod_name

# The number of characters of a uid that are shown when the pod's name is unknown.
_UID_PREFIX_LENGTH: Final = 8


class ProxyName(NamedTuple):
    """The source cluster, namespace and name of a proxy."""

    cluster: str
    namespace: str
    name: str


class PodNameIndex:
    """An index of pod names by uid, built from the events that contain them."""

    def __init__(self) -> None:
        self.proxies: dict[str, ProxyName] = {}
        # For each placement, whether the pod is local, in which case it has no separate delegate.
        self._in_place: dict[str, bool] = {}
        self._pods: dict[tuple[str, str], tuple[str, str]] = {}

    def record_state(self, state: State) -> None:
        """Record the names of all proxies in a state, whose events may have been trimmed."""
        for uid, proxy in state.backlog.proxies.items():
            self.proxies[uid] = ProxyName(proxy.source, proxy.namespace, proxy.name)
        for id, placement in state.ledger.placements.items():
            if placement.name:
                name = ProxyName(placement.source, placement.namespace, placement.name)
                self.proxies.setdefault(placement.uid, name)
                self._in_place[id] = placement.runs_locally

    def copy_from(self, other: PodNameIndex, uids: Container[str] | None = None) -> None:
        """Copy the names of the pods with these UIDs from another index, or else all its names."""

        def is_wanted(uid: str) -> bool:
            return uids is None or uid in uids

        self.proxies |= {uid: name for uid, name in other.proxies.items() if is_wanted(uid)}
        self._pods |= {key: name for key, name in other._pods.items() if is_wanted(key[1])}
        for placement, is_local in other._in_place.items():
            if is_wanted(split_placement_id_leniently(placement)[0]):
                self._in_place[placement] = is_local

    def record_event(self, event: Observation | Decision, source: str = "") -> None:
        """Record the pod names in an event, where `source` is the cluster that observed it."""
        match event:
            case ProxyObserved() | ProxyDeleting() | ProxyGone():
                self.proxies[event.uid] = ProxyName(source, event.namespace, event.name)
            case PlacementDecision() | ProxyDecision():
                self.proxies[event.uid] = ProxyName(event.source, event.namespace, event.name)
                if isinstance(event, PlacementDecision):
                    is_local = (event.source, event.name) == (event.target, event.delegate)
                    self._in_place[event.placement] = is_local
            case PodObserved():
                self._pods[source, event.uid] = (event.namespace, event.name)
            case PodsObserved() if event.fits:
                for observed in event.each():
                    self._pods[source, observed.uid] = (observed.namespace, observed.name)
            case _:
                # Other events contain no pod names.
                pass

    def has_placement(self, placement: str) -> bool:
        """Return whether the index can describe the delegate of a placement."""
        return placement in self._in_place

    def has_pod(self, cluster: str, uid: str) -> bool:
        """Return whether the index has the name of a pod that is not elected."""
        return (cluster, uid) in self._pods

    def find_proxy(self, event: Observation | Decision) -> tuple[str, ProxyName | None]:
        """Return the uid and name of the proxy that an event is about.

        The uid is empty if the event is not about a proxy.
        """
        match event:
            case ProxyObserved() | ProxyDeleting() | ProxyGone():
                return event.uid, self.proxies.get(event.uid)
            case PlacementDecision() | ProxyDecision():
                return event.uid, ProxyName(event.source, event.namespace, event.name)
            case OperatorCommanded(verb=OperatorAction.RELEASE):
                released = ProxyName(event.cluster, event.namespace, event.name)
                uids = [uid for uid, proxy in self.proxies.items() if proxy == released]
                return (uids[-1] if uids else ""), released
            case _:
                uid, _ = split_placement_id_leniently(getattr(event, "placement", ""))
                return uid, self.proxies.get(uid)

    def format_placement(self, placement: str) -> tuple[TextSpan, int]:
        """Return the styled name of a placement's proxy, and the attempt number."""
        uid, attempt = split_placement_id_leniently(placement)
        proxy = self.proxies.get(uid)
        name = (
            style_pod_name(proxy.namespace, proxy.name)
            if proxy
            else quiet(f"proxy {uid[:_UID_PREFIX_LENGTH]}…")
        )
        return name, attempt

    def format_delegate(self, placement: str) -> StyledText:
        """Return `delegate of <pod>` for a placement, or only the pod's name if it runs locally."""
        name, attempt = self.format_placement(placement)
        role = "" if self._in_place.get(placement) else "delegate of "
        return build_text(role, name, quiet(f" (attempt {attempt})") if attempt > 1 else "")

    def format_pod(self, cluster: str, uid: str) -> TextSpan:
        """Return the styled name of a pod that is neither a proxy nor a delegate."""
        name = self._pods.get((cluster, uid))
        return style_pod_name(*name) if name else quiet(f"{uid[:_UID_PREFIX_LENGTH]}…")

    def format_victims(self, event: PodPlaced) -> list[StyledText]:
        """Return the styled names of the pods that a placement preempts."""
        return [
            build_text(
                self.format_placement(id)[0]
                if split_placement_id_leniently(id)[1]
                else self.format_pod(event.target, id)
            )
            for id in event.victims
        ]

    def forget_pod(self, cluster: str, uid: str) -> None:
        """Remove a pod from the index after its last event."""
        self._pods.pop((cluster, uid), None)


def split_placement_id_leniently(placement: str) -> tuple[str, int]:
    """Split a placement id into proxy uid and attempt, or return `(placement, 0)` if invalid."""
    try:
        return split_placement_id(placement)
    except BadName:
        return placement, 0
