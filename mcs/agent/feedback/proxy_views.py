"""The state of each proxy according to the log, which is the input for reconciling it."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Collection
from datetime import datetime
from typing import Final, NamedTuple

from mcs.agent.feedback.deferrals import DeferralIndex
from mcs.agent.peers.results import TaskResultCollector
from mcs.agent.peers.unsent_manifests import UnsentManifestTracker
from mcs.events import Decision, Observation
from mcs.events.decisions import (
    PlacementRestated,
    PlacementWithdrawn,
    PodDeferred,
    PodPlaced,
    ProxyEvicted,
    ProxyReleased,
    TerminationCause,
)
from mcs.events.forecasts import Forecast
from mcs.events.observations import (
    DelegateDelayed,
    DelegateGone,
    DelegateObserved,
    DelegateRejected,
)
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.status.scheduled_condition import build_waiting_condition
from mcs.lifecycle.proxy_reconciler import ProxyView
from mcs.log.cluster_status import ClusterStatus
from mcs.projections.ledger import Ledger
from mcs.projections.placement import Placement, PlacementDesiredState
from mcs.runtime.timestamps import format_metav1_time

_FORECAST_TEXT: Final = re.compile(r"expected to start about ([-:T\d]{16}Z)[^;]*")


class ExpectedStartTime(NamedTuple):
    """The time at which a waiting pod is expected to start, as a Unix time and as a message."""

    likely_s: float
    text: str


class ProxyStateTracker:
    """The scheduler's decisions and start time forecasts for each proxy of this source.

    Attributes:
        ignored: The uids of the proxies that have waited too long for a first decision.
    """

    def __init__(
        self,
        name: str,
        ledger: Ledger,
        cluster_status: ClusterStatus,
        results: TaskResultCollector,
        unsent: UnsentManifestTracker,
    ) -> None:
        self._name = name
        self._ledger = ledger
        self._cluster_status = cluster_status
        self._results = results
        self._unsent = unsent
        self._deferred = DeferralIndex()
        self._released: dict[str, ProxyReleased] = {}
        self._evicted: set[str] = set()
        self.ignored: set[str] = set()
        self._expected: dict[str, ExpectedStartTime] = {}

    @property
    def waiting_count(self) -> int:
        """The number of deferred proxies."""
        return len(self._deferred.uids)

    def restore_forecast(self, proxy: Pod) -> None:
        """Read a waiting proxy's forecast from its condition, because the log has no forecasts."""
        uid, type = proxy.metadata.uid, build_waiting_condition(proxy, "", "").type
        if uid not in self._deferred.uids:
            return
        for each in proxy.status.conditions or ():
            if each.type == type and (found := _FORECAST_TEXT.search(each.message or "")):
                with contextlib.suppress(ValueError):
                    # The text omits the seconds, so assume the middle of the minute.
                    likely_s = datetime.fromisoformat(found[1]).timestamp() + 30
                    self._expected[uid] = ExpectedStartTime(likely_s, found[0])

    def update_forecast(self, uid: str, forecast: Forecast, now_s: float) -> bool:
        """Store a proxy's forecast start time, and return whether it changed significantly."""
        previous = self._expected.pop(uid, None)
        if forecast.likely_s is None:
            return previous is not None
        likely_s = now_s + forecast.likely_s
        # Each change of the forecast start time causes a status update of the proxy. To limit these
        # updates, keep the previous forecast if the change is small. A change is small if it is
        # less than one minute, or less than a quarter of the remaining wait.
        if previous is not None and abs(likely_s - previous.likely_s) < max(
            60, forecast.likely_s / 4
        ):
            self._expected[uid] = previous
            return False
        text = f"expected to start about {format_metav1_time(likely_s)[:16]}Z"
        if forecast.within_s is not None:
            text += (
                f", by {format_metav1_time(now_s + forecast.within_s)[:16]}Z in nine of ten cases"
            )
        self._expected[uid] = ExpectedStartTime(likely_s, text)
        return True

    def apply(self, event: Decision | Observation, placement: Placement | None) -> Collection[str]:
        """Apply a log event, and return the uids of the affected proxies.

        The ledger must have applied the event first.

        A deferral applies until the next placement. Evictions and releases are final.
        """
        match event:
            case PodPlaced():
                self._deferred.remove(event.uid)
                self._expected.pop(event.uid, None)
            case PodDeferred():
                return self._deferred.add(event)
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
                return (placement.uid,) if placement is not None and placement.uid else ()
            case _:
                return ()
        return (event.uid,)

    def _restate(self, event: PlacementRestated) -> None:
        """Record a proxy's eviction or release from an event that a compaction has restated."""
        if event.evicted:
            self._evicted.add(event.uid)
        if event.intent == PlacementDesiredState.RELEASED:
            self._released[event.uid] = ProxyReleased(
                uid=event.uid,
                source=event.source,
                namespace=event.namespace,
                name=event.name,
                placement=event.placement,
                target=event.target,
                reason=TerminationCause(event.reason),
            )

    def build_view(self, proxy: Pod) -> ProxyView:
        """Return a proxy together with its latest placement and the decisions about it."""
        uid = proxy.metadata.uid
        latest = self._ledger.get_latest_placement(uid)
        return ProxyView(
            proxy=proxy,
            latest=latest,
            deferred=self._deferred.get(uid),
            released=self._released.get(uid),
            evicted=uid in self._evicted,
            expected=self._expected[uid].text if uid in self._expected else "",
            lost=self._cluster_status.lost - {self._name},
            can_be_revoked=self._unsent.can_be_revoked(uid),
            results=self._results.get_state(proxy, latest),
            ignored=uid in self.ignored and latest is None and uid not in self._deferred.uids,
        )

    def is_target_lost(self, placement: Placement) -> bool:
        """Return whether a remote placement's target is lost, or was removed after placing."""
        target, status = placement.target, self._cluster_status
        removal = status.removed.get(target)
        removed = removal is not None and placement.decided < removal.sequence
        return target != self._name and (target in status.lost or removed)

    def list_proxy_uids(self) -> set[str]:
        """Return the uids of all proxies for which any state is stored."""
        return {
            *self._ledger.by_proxy,
            *self._deferred.uids,
            *self._released,
            *self._evicted,
            *self._expected,
            *self.ignored,
        }

    def forget(self, uid: str) -> None:
        """Forget the placements, decisions and forecast of a deleted proxy."""
        self._ledger.remove_placements_of_proxy(uid)
        self._deferred.remove(uid)
        self._released.pop(uid, None)
        self._evicted.discard(uid)
        self._expected.pop(uid, None)
        self.ignored.discard(uid)
