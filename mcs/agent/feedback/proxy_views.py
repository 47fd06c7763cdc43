"""The placements and decisions of each proxy, folded from the log for feedback."""

from __future__ import annotations

from typing import NamedTuple

from mcs.agent.peers.results import ResultCollector
from mcs.decisions.proxy_reconciler import View
from mcs.events import Decision, Observation
from mcs.events.decisions import (
    Cause,
    PlacementRestated,
    PlacementWithdrawn,
    PodDeferred,
    PodPlaced,
    ProxyEvicted,
    ProxyReleased,
)
from mcs.events.forecasts import Forecast
from mcs.events.observations import (
    DelegateDelayed,
    DelegateGone,
    DelegateObserved,
    DelegateRejected,
)
from mcs.kubernetes.kinds import Pod
from mcs.log.cluster_status import ClusterStatus
from mcs.projections.ledger import Ledger
from mcs.projections.placement import Intent, Placement
from mcs.runtime.timestamps import meta_time


class Expected(NamedTuple):
    """When a proxy starts, probably: Unix time, and in words."""

    likely_s: float
    text: str


class ProxyViews:
    """The views of the proxies of source ``name``, over its ``ledger``. ``ignored``: those that
    waited too long for a first decision.
    """

    def __init__(
        self, name: str, ledger: Ledger, cluster_status: ClusterStatus, results: ResultCollector
    ) -> None:
        self._name = name
        self._ledger = ledger
        self._cluster_status = cluster_status
        self._results = results
        self._deferred: dict[str, PodDeferred] = {}
        self._released: dict[str, ProxyReleased] = {}
        self._evicted: set[str] = set()
        self.ignored: set[str] = set()
        self._expected: dict[str, Expected] = {}

    def expect(self, uid: str, forecast: Forecast, now_s: float) -> bool:
        """Note when a proxy is expected to start; False if that is about what was known."""
        known = self._expected.pop(uid, None)
        if forecast.likely_s is None:
            return known is not None
        likely_s = now_s + forecast.likely_s
        if known is not None and abs(likely_s - known.likely_s) < max(60, forecast.likely_s / 4):
            self._expected[uid] = known
            return False
        text = f"expected to start about {meta_time(likely_s)[:16]}Z"
        if forecast.within_s is not None:
            text += f", by {meta_time(now_s + forecast.within_s)[:16]}Z in nine of ten cases"
        self._expected[uid] = Expected(likely_s, text)
        return True

    def apply(self, event: Decision | Observation, placement: Placement | None) -> str:
        """Fold an event that the ledger has folded; returns the uid of its proxy, or "".

        A deferral holds until the next placement; evictions and releases are final.
        """
        match event:
            case PodPlaced():
                self._deferred.pop(event.uid, None)
                self._expected.pop(event.uid, None)
            case PodDeferred():
                self._deferred[event.uid] = event
            case ProxyEvicted():
                self._evicted.add(event.uid)
            case ProxyReleased():
                self._released[event.uid] = event
            case PlacementRestated():
                self._restate(event)
            case (
                PlacementWithdrawn()
                | DelegateObserved()
                | DelegateDelayed()
                | DelegateRejected()
                | DelegateGone()
            ):
                return placement.uid if placement is not None else ""
            case _:
                return ""
        return event.uid

    def _restate(self, event: PlacementRestated) -> None:
        """Fold what was decided about the proxy before the log begins."""
        if event.evicted:
            self._evicted.add(event.uid)
        if event.intent == Intent.RELEASED:
            self._released[event.uid] = ProxyReleased(
                uid=event.uid,
                source=event.source,
                namespace=event.namespace,
                name=event.name,
                placement=event.placement,
                target=event.target,
                reason=Cause(event.reason),
            )

    def of(self, proxy: Pod) -> View:
        """A proxy with its placements and decisions."""
        uid = proxy.metadata.uid
        latest = self._ledger.latest(uid)
        return View(
            proxy=proxy,
            latest=latest,
            deferred=self._deferred.get(uid),
            released=self._released.get(uid),
            evicted=uid in self._evicted,
            expected=self._expected[uid].text if uid in self._expected else "",
            lost=self._cluster_status.lost - {self._name},
            results=self._results.results(proxy, latest),
            ignored=uid in self.ignored and latest is None and uid not in self._deferred,
        )

    def target_is_lost(self, placement: Placement) -> bool:
        """Whether another cluster is lost, or was removed after this placement."""
        target, status = placement.target, self._cluster_status
        removal = status.removed.get(target)
        removed = removal is not None and placement.decided < removal.sequence
        return target != self._name and (target in status.lost or removed)

    def known(self) -> set[str]:
        """Return the uids of all proxies that have an entry here."""
        return {
            *self._ledger.by_proxy,
            *self._deferred,
            *self._released,
            *self._evicted,
            *self._expected,
            *self.ignored,
        }

    def forget(self, uid: str) -> None:
        """Drop the entries of a deleted proxy."""
        self._ledger.forget(uid)
        self._deferred.pop(uid, None)
        self._released.pop(uid, None)
        self._evicted.discard(uid)
        self._expected.pop(uid, None)
        self.ignored.discard(uid)
