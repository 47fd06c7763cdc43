"""The `delegate.<source>` channels, which report the status and deletion of each delegate."""

from __future__ import annotations

import logging
from collections.abc import Callable, Mapping

import msgspec

from mcs.agent.observer.change_filter import ObservationChangeFilter
from mcs.agent.observer.publisher import ObservationPublisher
from mcs.agent.observer.scale_ups import ScaleUpTracker
from mcs.agent.observer.throttle import PerKeyRateLimiter
from mcs.agent.observer.unhandled_pods import UnhandledPodTimer
from mcs.agent.observer.usage import NodeRequestTotals
from mcs.errors import BadQuantity
from mcs.events.observations import DelegateGone, DelegateObserved, End, NodeObserved, Phase
from mcs.events.subjects import delegate_channel
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.objects.devices import select_device_requests
from mcs.kubernetes.observations import observe_delegate
from mcs.kubernetes.ownership import DelegateOwner
from mcs.kubernetes.status import delegate_status
from mcs.kubernetes.status.delegate_start import has_delegate_started
from mcs.log.placement_ledger import PlacementLedger
from mcs.names import Keys, PodKey, get_pool_of_prospective_node
from mcs.ports import Clock
from mcs.projections.placement import PlacementStage
from mcs.runtime.informers.pods import PodEvent, PodInformer
from mcs.runtime.log_fields import LogFields, get_placement_log_fields
from mcs.runtime.pod_writes import get_pod_key

# Kubelets end generic timeout messages with this text.
_TIMEOUT_SUFFIX = "timed out waiting for the condition"
_logger = logging.getLogger(__name__)
# The stages in which a delegate has been observed but not yet reported as gone.
_OBSERVED_STAGES = (PlacementStage.PENDING, PlacementStage.STARTED, PlacementStage.ENDED)


class DelegateReporter:
    """A reporter of the delegates in this cluster, with one channel for each source."""

    def __init__(
        self,
        publisher: ObservationPublisher,
        keys: Keys,
        pods: PodInformer,
        placements: PlacementLedger,
        usage: NodeRequestTotals,
        *,
        clock: Clock,
        nodes: Mapping[str, NodeObserved],
        scale_ups: ScaleUpTracker,
        format_pool: Callable[[str], str],
    ) -> None:
        self._publisher = publisher
        self._keys = keys
        self._pods = pods
        self._placements = placements
        self._usage = usage
        self._scale_ups = scale_ups
        self._format_pool = format_pool
        self.throttle = PerKeyRateLimiter(
            clock, self._publish_throttled, name="delegate annotations"
        )
        self.unhandled = UnhandledPodTimer(clock, nodes, self._publish_throttled)
        self._filters: dict[str, ObservationChangeFilter] = {}
        # Why each placement's delegate cannot start, according to its Kubernetes Events.
        self._problems: dict[str, str] = {}
        # Why the executor cannot update or delete each placement's delegate.
        self._blockers: dict[str, str] = {}
        # The placements that were reported as gone during the running resync of each source.
        self._gone: dict[str, set[str]] = {}

    def list_source_clusters(self) -> list[str]:
        """Return the names of the sources that have a delegate channel to resync."""
        return sorted(self._placements.sources | set(self._filters))

    def start_resync(self, source: str) -> None:
        """Start a resync of a source's channel, during which every delegate is published again."""
        self._get_filter(source).reset()
        self._gone[source] = set()

    def finish_resync(self, source: str) -> None:
        """Finish a resync by reporting the delegates that disappeared while no agent was watching.

        These are the delegates that the log shows as existing but the full list of pods does not
        contain.
        """
        gone = self._gone.pop(source, set())
        for placement in list(self._placements.ledger.placements.values()):
            if placement.source != source:
                continue
            if placement.stage not in _OBSERVED_STAGES or placement.id in gone:
                continue
            if placement.id not in self._pods.delegates and placement.seen is not None:
                seen = PodKey(placement.seen.namespace, placement.seen.name)
                end = _classify_end(
                    placement.phase, started=placement.started, deleting=placement.deleting
                )
                self._publish_gone(source, placement.id, seen, end)

    def set_startup_error(self, owner: DelegateOwner, message: str) -> None:
        """Publish why a delegate cannot start, or clear the reason if `message` is empty.

        A generic timeout message never replaces a more specific reason.
        """
        pod = self._pods.delegates.get(owner.placement)
        previous = self._problems.get(owner.placement, "")
        if pod is None or previous == message or (previous and message.endswith(_TIMEOUT_SUFFIX)):
            return
        self._problems[owner.placement] = message
        self._publish(owner, pod)

    def on_autoscaler_answer(self, uid: str) -> None:
        """Publish an unbound delegate again, after an autoscaler accepted or refused the pod."""
        owner, pod = self._pods.get_owner(uid), self._pods.get(uid)
        if owner is not None and pod is not None and not pod.spec.node_name:
            self._publish(owner, pod)

    def set_blocker(self, placement: str, reason: str) -> None:
        """Publish why a delegate cannot be updated or deleted. "" clears the reason."""
        pod = self._pods.delegates.get(placement)
        owner = self._pods.get_owner(pod.metadata.uid) if pod is not None else None
        if pod is not None and owner is not None:
            self._blockers[placement] = reason
            self._publish(owner, pod)

    def on_pod(self, event: PodEvent) -> None:
        """Publish the change or deletion of a delegate, and ignore all other pods."""
        if event.owner is None:
            return
        if event.after is None:
            deleting = event.pod.metadata.deletion_timestamp is not None
            started = has_delegate_started(
                delegate_status.extract_delegate_status(event.pod), deleting=deleting
            )
            end = _classify_end(event.pod.status.phase or "", started=started, deleting=deleting)
            self._publish_gone(*event.owner, get_pod_key(event.pod), end)
        else:
            self._publish(event.owner, event.after)

    def _publish(self, owner: DelegateOwner, pod: Pod) -> None:
        fields = self._get_log_fields(owner.placement)
        try:
            problem = self._problems.get(owner.placement, "")
            observed = observe_delegate(pod, owner.placement, self._keys, problem=problem)
        except BadQuantity as error:
            _logger.warning(
                "ignoring delegate %s, which has an invalid resource quantity: %s",
                get_pod_key(pod),
                error,
                extra=fields,
            )
            return
        if self.unhandled.is_awaiting_volume(observed):
            # kube-scheduler reports the same errors for slow and for failed provisioning.
            observed = msgspec.structs.replace(observed, problem="")
        if unhandled := self.unhandled.find_problem(pod, observed):
            # Autoscalers react only to pods that a scheduler has marked as unschedulable.
            observed = msgspec.structs.replace(
                observed, problem=unhandled, refused=not observed.node
            )
        elif observed.problem and not observed.node:
            observed = self._with_scale_up_status(observed)
        if observed.node and not observed.phase.ended:
            observed = self._with_devices(observed)
            self._usage.set_delegate(owner.placement, observed.node, observed.requests)
        else:
            self._usage.remove_delegate(owner.placement)
        if blocker := self._blockers.get(owner.placement):
            observed = msgspec.structs.replace(observed, blocker=blocker)
        stable = msgspec.structs.replace(observed, annotations={})
        if self._get_filter(owner.source).publish_if_changed(owner.placement, observed, stable):
            where = observed.node or "no node"
            _logger.debug(
                "delegate %s of %s: published %s on %s",
                *(get_pod_key(pod), owner.source, observed.phase, where),
                extra=fields,
            )

    def _with_devices(self, observed: DelegateObserved) -> DelegateObserved:
        """Return the observation with the delegate's devices added to its requests.

        The ResourceClaims may be observed later than the binding. Until then, the devices of the
        placement are assumed.
        """
        devices = (self._pods.devices or {}).get(observed.uid)
        if devices is None:
            placement = self._placements.ledger.placements.get(observed.placement)
            devices = select_device_requests(placement.requests) if placement else {}
        requests = {**observed.requests, **devices}
        return msgspec.structs.replace(observed, requests=requests) if devices else observed

    def _with_scale_up_status(self, observed: DelegateObserved) -> DelegateObserved:
        """Add to an unbound delegate's observation that it awaits a new node or was refused one."""
        if refusal := self._scale_ups.get_refusal(observed.uid):
            return msgspec.structs.replace(observed, problem=refusal, refused=True)
        accepted, problem = self._scale_ups.is_accepted(observed.uid), observed.problem
        placement = self._placements.ledger.placements.get(observed.placement)
        if placement is not None and (pool := get_pool_of_prospective_node(placement.node)):
            problem = f"waits for a new node ({self._format_pool(pool)})"
        elif accepted:
            problem = "waits for a new node that the cluster's autoscaler is adding"
        return msgspec.structs.replace(observed, problem=problem, awaits_node=accepted)

    def _publish_throttled(self, placement: str) -> None:
        pod = self._pods.delegates.get(placement)
        # The informer also knows the owner of a local pod, which has no labels of a delegate.
        owner = self._pods.get_owner(pod.metadata.uid) if pod is not None else None
        if pod is not None and owner is not None:
            self._publish(owner, pod)

    def _publish_gone(self, source: str, placement: str, pod: PodKey, end: End) -> None:
        self._usage.remove_delegate(placement)
        self._problems.pop(placement, None)
        self._blockers.pop(placement, None)
        self.unhandled.forget(placement)
        if source in self._gone:
            self._gone[source].add(placement)
        self._get_filter(source).forget(placement)
        gone = DelegateGone(placement=placement, namespace=pod.namespace, name=pod.name, end=end)
        self._publisher.offer(delegate_channel(source), gone)
        fields = self._get_log_fields(placement)
        _logger.debug("delegate %s of %s: published its end, %s", pod, source, end, extra=fields)

    def _get_log_fields(self, placement: str) -> LogFields:
        return get_placement_log_fields(self._placements.ledger.placements.get(placement))

    def _get_filter(self, source: str) -> ObservationChangeFilter:
        if source not in self._filters:
            channel = delegate_channel(source)
            self._filters[source] = ObservationChangeFilter(self._publisher, channel, self.throttle)
        return self._filters[source]


def _classify_end(phase: str, *, started: bool, deleting: bool) -> End:
    """Return whether a delegate succeeded, failed or was deleted, from its last known state.

    A pod that is deleted before it starts also gets the phase Failed, but counts as deleted here.
    """
    if phase == Phase.SUCCEEDED:
        return End.SUCCEEDED
    if phase == Phase.FAILED and (started or not deleting):
        return End.FAILED
    return End.DELETED if deleting else End.UNKNOWN
