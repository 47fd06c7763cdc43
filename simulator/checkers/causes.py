"""Checks that every decision to end or retry something has an earlier cause in the log.

- I1: A pod is placed again only if its last delegate never ran. That delegate was rejected, was
  never created, or was withdrawn or refused by the kubelet before it started.
- I7: A placement is withdrawn only if its proxy was deleted or its source was removed, or if it has
  not started and its delegate or a member of its pod group cannot start. A remote placement is also
  withdrawn if the source has bound the proxy to one of its own nodes.
- I7: A placement is revoked only after its withdrawal, and if its source has then confirmed that it
  never sent the manifest.
- I7: A proxy is evicted only if its delegate is being deleted.
- I7: A proxy is released only if it was deleted and has no live placement, or if an operator
  released it, removed its source or target, or tainted its lost target as out of service.
- I7: A cluster is removed only by an operator, and is marked as lost only after it has been
  unresponsive for long enough.
"""

from __future__ import annotations

from collections.abc import Mapping

from mcs.events import subjects
from mcs.events.decisions import (
    ClusterLost,
    ClusterRecovered,
    ClusterRemoved,
    Decision,
    PlacementWithdrawn,
    PodPlaced,
    PolicyActivated,
    ProxyEvicted,
    ProxyReleased,
)
from mcs.events.frames import ObservationFrame
from mcs.events.observations import (
    DelegateDelayed,
    DelegateGone,
    DelegateObserved,
    DelegateRejected,
    End,
    Observation,
    OperatorAction,
    OperatorCommanded,
    ProxyDeleting,
    ProxyGone,
    ProxyObserved,
    ResyncCompleted,
    ResyncStarted,
    VirtualNodeObserved,
)
from simulator.checkers.violations import Violations


class CauseChecker:
    """A checker that requires a cause for each retry, withdrawal, eviction and release.

    It must receive every accepted observation frame, and every cycle before that cycle is folded.
    """

    def __init__(self, violations: Violations) -> None:
        self._violations = violations
        self._lost_after_s = 0

        # The following attributes are keyed by cluster name.
        self._last_frame_ns: dict[str, int] = {}
        self._removed_by_operator: set[str] = set()
        self._is_lost: dict[str, bool] = {}
        self._removed: set[str] = set()
        self._resyncs: dict[str, int] = {}
        """The sequence number at which each source last started a resync of its proxies."""

        self._is_out_of_service: dict[tuple[str, str], bool] = {}
        """Whether a virtual node has the out-of-service taint, by source and target."""
        self._released_by_operator: set[tuple[str, str, str]] = set()
        """The source, namespace and name of each proxy that an operator released."""

        # The following attributes are keyed by the UID of a proxy.
        self._proxies: dict[str, tuple[str, int]] = {}
        """The source of each proxy, and the last resync that reported the proxy."""
        self._deleted_proxies: set[str] = set()
        self._grouped: set[str] = set()
        self._bound_locally: set[str] = set()
        self._last_placements: dict[str, str] = {}

        # The following attributes are keyed by placement.
        self._delegates: dict[str, DelegateObserved] = {}
        self._deleting: set[str] = set()
        self._delayed: set[str] = set()
        self._withheld: set[str] = set()
        self._started: set[str] = set()
        self._evicting: set[str] = set()
        self._targets: dict[str, str] = {}
        self._ends: dict[str, End | None] = {}
        """How each delegate ended, or None if the target rejected it."""
        self._withdrawn: dict[str, bool] = {}
        """Whether all withdrawals of the placement apply only if its delegate has not started."""

    def record_commands(self, frame: ObservationFrame) -> None:
        """Record the cluster removals and pod releases that an operator requested in a frame."""
        for event in frame.events:
            if isinstance(event, OperatorCommanded) and event.verb is OperatorAction.REMOVE:
                self._removed_by_operator.add(event.cluster)
            elif isinstance(event, OperatorCommanded) and event.verb is OperatorAction.RELEASE:
                self._released_by_operator.add((event.cluster, event.namespace, event.name))

    def observe(self, frame: ObservationFrame, sequence: int, time_ns: int) -> None:
        """Record the events of an accepted observation frame."""
        self._last_frame_ns[frame.cluster] = time_ns
        for event in frame.events:
            if isinstance(event, VirtualNodeObserved):
                is_tainted = event.out_of_service and event.present
                self._is_out_of_service[frame.cluster, event.target] = is_tainted
            elif self._is_authoritative(frame.cluster, event):
                self._observe(frame.cluster, frame.channel, event, sequence)

    def decide(
        self, cycle: int, events: list[Decision], live: Mapping[str, str], now_ns: int
    ) -> None:
        """Check that each decision of a cycle has a cause, and then record the decisions.

        Args:
            cycle: The number of the cycle.
            events: The decisions of the cycle.
            live: The live placement of each proxy before the cycle, by proxy UID.
            now_ns: The time of the cycle according to the log.
        """
        for event in events:
            problem = self._find_problem(event, live, now_ns)
            if problem:
                invariant = "I1" if isinstance(event, PodPlaced) else "I7"
                self._violations.add(invariant, f"cycle {cycle} {problem}")
        for event in events:
            self._record(event)

    def is_deleted(self, uid: str) -> bool:
        """Return whether a proxy is terminating or gone."""
        return uid in self._deleted_proxies

    def get_last_placement(self, uid: str) -> str:
        """Return the id of a proxy's newest placement, or "" if the proxy was never placed."""
        return self._last_placements.get(uid, "")

    def may_have_run(self, uid: str) -> bool:
        """Return whether a proxy's last delegate may have run, which forbids placing it again."""
        return uid in self._last_placements and not self._has_never_run(self._last_placements[uid])

    def _is_authoritative(self, cluster: str, event: Observation) -> bool:
        """Return whether `cluster` may report this event.

        Only the source may report on a proxy, and only the target may report on a delegate.
        """
        match event:
            case ProxyObserved() | ProxyDeleting() | ProxyGone():
                return self._proxies.get(event.uid, (cluster, 0))[0] == cluster
            case DelegateObserved() | DelegateDelayed() | DelegateGone() | DelegateRejected():
                return self._targets.get(event.placement) == cluster
            case _:
                return True

    def _observe(self, source: str, channel: str, event: Observation, sequence: int) -> None:
        match event:
            case ResyncStarted():
                if channel == subjects.PROXY:
                    self._resyncs[source] = sequence
            case ResyncCompleted(started=started):
                resync = self._resyncs.get(source, 0)
                if channel == subjects.PROXY and started >= resync:
                    # A proxy that a complete resync did not report is gone.
                    self._deleted_proxies |= {
                        uid
                        for uid, (proxy_source, reported_in) in self._proxies.items()
                        if proxy_source == source and reported_in < resync
                    }
            case ProxyObserved():
                self._proxies[event.uid] = (source, self._resyncs.get(source, 0))
                self._record_unsent_manifest(event)
                if event.local_node:
                    self._bound_locally.add(event.uid)
                if event.group is not None:
                    self._grouped.add(event.uid)
            case ProxyDeleting() | ProxyGone():
                self._deleted_proxies.add(event.uid)
            case DelegateObserved():
                self._delegates[event.placement] = event
                if event.deleting:
                    self._deleting.add(event.placement)
                if event.started:
                    self._started.add(event.placement)
            case DelegateDelayed():
                self._delayed.add(event.placement)
            case DelegateGone():
                self._ends[event.placement] = event.end
            case DelegateRejected():
                self._ends[event.placement] = None
            case _:
                pass

    def _record_unsent_manifest(self, event: ProxyObserved) -> None:
        if unsent := event.unsent:
            self._delayed.add(unsent.placement)
            if unsent.is_final and unsent.placement in self._withdrawn:
                self._withheld.add(unsent.placement)

    def _record(self, event: Decision) -> None:
        match event:
            case PolicyActivated():
                self._lost_after_s = event.policy.lost_after_s
            case ClusterLost() | ClusterRecovered():
                self._is_lost[event.cluster] = isinstance(event, ClusterLost)
            case ClusterRemoved():
                self._removed.add(event.cluster)
            case PodPlaced():
                self._last_placements[event.uid] = event.placement
                self._targets[event.placement] = event.target
            case PlacementWithdrawn():
                before = self._withdrawn.get(event.placement, True)
                self._withdrawn[event.placement] = before and event.unstarted_only
                if event.gang_failure is not None and event.gang_failure.evicts:
                    self._evicting.add(event.placement)
                if event.is_revoked:
                    self._ends[event.placement] = End.NEVER_CREATED
            case _:
                pass

    def _find_problem(self, event: Decision, live: Mapping[str, str], now_ns: int) -> str:
        """Describe why a decision has no valid cause, or return "" if it has one."""
        match event:
            case PodPlaced():
                return self._check_placement(event)
            case PlacementWithdrawn():
                return self._check_withdrawal(event)
            case ProxyReleased():
                return self._check_release(event, live)
            case ProxyEvicted(placement=placement):
                deleted = placement in self._deleting or self._ends.get(placement) is End.DELETED
                if not deleted or not self._withdrawn.get(placement, True):
                    return f"evicts {event.namespace}/{event.name}, but no user deleted {placement}"
            case ClusterRemoved() if event.cluster not in self._removed_by_operator:
                return f"removes {event.cluster} without an operator's command"
            case ClusterLost():
                age_s = (now_ns - self._last_frame_ns.get(event.cluster, 0)) / 1e9
                if age_s < self._lost_after_s:
                    return (
                        f"reports {event.cluster} as lost only {age_s:.1f} s after its last frame"
                    )
            case _:
                pass
        return ""

    def _check_placement(self, event: PodPlaced) -> str:
        if event.already_bound and event.uid not in self._bound_locally:
            return f"records {event.placement} as bound, but its source reported no node"
        if not self.may_have_run(event.uid):
            return ""
        return f"places {event.placement}, though {self._last_placements[event.uid]} may have run"

    def _has_never_run(self, placement: str) -> bool:
        """Return whether a placement has ended without any of its containers having started."""
        if placement not in self._ends:
            return False
        delegate, ran = self._delegates.get(placement), placement in self._started
        # A delegate that ended without starting or being deleted was refused by the kubelet.
        refused = delegate is not None and delegate.phase.ended and placement not in self._deleting
        abandoned = (self._withdrawn.get(placement, False) or refused) and not ran
        return abandoned or self._ends[placement] in {None, End.NEVER_CREATED}

    def _check_withdrawal(self, event: PlacementWithdrawn) -> str:
        action = f"withdraws {event.placement} ({event.namespace}/{event.name})"
        if event.is_revoked:
            is_proven = event.placement in self._withheld and event.placement not in self._delegates
            return "" if is_proven else f"{action} for good, but its target may have the manifest"
        if event.gang_failure is not None and event.gang_failure.evicts:
            return "" if event.uid in self._grouped else f"{action} with a gang, but it has none"
        if event.gang_failure and event.unstarted_only and event.placement in self._evicting:
            # This decision only cancels the eviction.
            return ""
        if event.unstarted_only:
            delegate = self._delegates.get(event.placement)
            stuck = (
                event.placement in self._delayed
                or event.uid in self._grouped
                or (delegate is not None and bool(delegate.problem))
            )
            if event.placement in self._started or not stuck:
                return f"{action} as unable to start, but it started or reported no problem"
        elif event.uid in self._bound_locally and event.target != event.source:
            return ""
        elif event.uid not in self._deleted_proxies and event.source not in self._removed:
            return f"{action}, but its proxy was not deleted"
        return ""

    def _check_release(self, event: ProxyReleased, live: Mapping[str, str]) -> str:
        action = f"releases {event.namespace}/{event.name} ({event.uid})"
        deleted = event.uid in self._deleted_proxies or event.source in self._removed
        if (event.source, event.namespace, event.name) in self._released_by_operator and deleted:
            return ""
        is_tainted = self._is_out_of_service.get((event.source, event.target))
        if deleted and is_tainted and self._is_lost.get(event.target):
            return ""
        if event.target in self._removed and event.placement:
            return ""
        if event.uid in live:
            return f"{action} while {live[event.uid]} may run"
        return "" if deleted else f"{action}, but it was not deleted"
