"""Channels ``delegate.<source>``: the delegates here of each source, and how they ended."""

from __future__ import annotations

import logging
from collections.abc import Callable

import msgspec

from mcs.agent.observer.change_filter import ChangeFilter
from mcs.agent.observer.publisher import Publisher
from mcs.agent.observer.throttle import Throttle
from mcs.agent.observer.usage import NodeUsage
from mcs.errors import BadQuantity
from mcs.events.observations import DelegateGone, DelegateObserved, End, Phase
from mcs.events.subjects import delegate_channel
from mcs.kubernetes.kinds import Pod
from mcs.kubernetes.objects.devices import device_requests
from mcs.kubernetes.observations import delegate_observed
from mcs.kubernetes.pods.ownership import Owner, owner
from mcs.kubernetes.status import delegate_status
from mcs.kubernetes.status.delegate_start import has_started
from mcs.log.placement_ledger import PlacementLedger
from mcs.names import Keys, PodKey, pool_to_grow
from mcs.ports import Clock
from mcs.projections.placement import Stage
from mcs.runtime.informers.pods import PodEvent, PodInformer
from mcs.runtime.log_fields import Fields, placement_fields
from mcs.runtime.pod_writes import key_of

_TIMEOUT = "timed out waiting for the condition"  # how kubelets end such messages
_logger = logging.getLogger(__name__)
_SEEN = (Stage.PENDING, Stage.STARTED, Stage.ENDED)


class DelegateReporter:
    """Publishes delegates, with a change filter for each source."""

    def __init__(
        self,
        publisher: Publisher,
        keys: Keys,
        pods: PodInformer,
        placements: PlacementLedger,
        usage: NodeUsage,
        *,
        clock: Clock,
        pool_text: Callable[[str], str],
    ) -> None:
        self._publisher = publisher
        self._keys = keys
        self._pods = pods
        self._placements = placements
        self._usage = usage
        self._pool_text = pool_text
        self.throttle = Throttle(clock, self._publish_late, name="delegate annotations")
        self._filters: dict[str, ChangeFilter] = {}  # by source
        self._problems: dict[str, str] = {}  # by placement: why it cannot start, by its Events
        self._refusals: dict[str, str] = {}  # by placement: why no node is added for it
        self._gone: dict[str, set[str]] = {}  # by source: reported gone during its current resync

    def sources(self) -> list[str]:
        """Sources whose channels need a resync."""
        return sorted(self._placements.sources | set(self._filters))

    def begin(self, source: str) -> None:
        """A resync of ``source`` begins: publish everything again."""
        self._filter(source).reset()
        self._gone[source] = set()

    def complete(self, source: str) -> None:
        """Report the end of delegates that an earlier epoch saw and that the complete list of pods
        does not contain.
        """
        gone = self._gone.pop(source, set())
        for placement in list(self._placements.ledger.placements.values()):
            if placement.source != source:
                continue
            if placement.stage not in _SEEN or placement.id in gone:
                continue
            if placement.id not in self._pods.delegates and placement.seen is not None:
                seen = PodKey(placement.seen.namespace, placement.seen.name)
                end = _end(placement.phase, started=placement.started, deleting=placement.deleting)
                self._publish_gone(source, placement.id, seen, end)

    def set_problem(self, owner: Owner, problem: str) -> None:
        """Publish why a delegate cannot start, as its Events say; empty: they report progress. That
        something timed out replaces no other reason.
        """
        pod = self._pods.delegates.get(owner.placement)
        known = self._problems.get(owner.placement, "")
        if pod is None or known == problem or (known and problem.endswith(_TIMEOUT)):
            return
        self._problems[owner.placement] = problem
        self._publish(owner, pod)

    def set_refused(self, owner: Owner, why: str) -> None:
        """Publish why an autoscaler adds no node for a delegate; empty: it does."""
        pod = self._pods.delegates.get(owner.placement)
        if pod is not None and self._refusals.get(owner.placement, "") != why:
            self._refusals[owner.placement] = why
            self._publish(owner, pod)

    def on_pod(self, event: PodEvent) -> None:
        """Handle an event of a pod."""
        if event.owner is None:
            return
        if event.after is None:
            deleting = event.pod.metadata.deletion_timestamp is not None
            started = has_started(delegate_status.shown(event.pod), deleting=deleting)
            end = _end(event.pod.status.phase or "", started=started, deleting=deleting)
            self._publish_gone(*event.owner, key_of(event.pod), end)
        else:
            self._publish(event.owner, event.after)

    def _publish(self, owner: Owner, pod: Pod) -> None:
        fields = self._fields(owner.placement)
        try:
            problem = self._problems.get(owner.placement, "")
            observed = delegate_observed(pod, owner.placement, self._keys, problem=problem)
        except BadQuantity as error:
            _logger.warning("delegate %s is ignored: %s", key_of(pod), error, extra=fields)
            return
        if observed.problem and not observed.node:
            observed = self._without_node(observed)
        if observed.node and not observed.phase.ended:
            observed = self._with_devices(observed)
            self._usage.set_delegate(owner.placement, observed.node, observed.requests)
        else:
            self._usage.remove_delegate(owner.placement)
        lasting = msgspec.structs.replace(observed, annotations={})
        if self._filter(owner.source).publish(owner.placement, observed, lasting):
            where = observed.node or "no node"
            _logger.debug(
                "delegate %s of %s: published %s on %s",
                *(key_of(pod), owner.source, observed.phase, where),
                extra=fields,
            )

    def _with_devices(self, observed: DelegateObserved) -> DelegateObserved:
        """The same, with the devices that it has. Its claims may be read later than its node: until
        then it has those that it was placed with.
        """
        devices = (self._pods.devices or {}).get(observed.uid)
        if devices is None:
            placement = self._placements.ledger.placements.get(observed.placement)
            devices = device_requests(placement.requests) if placement else {}
        requests = {**observed.requests, **devices}
        return msgspec.structs.replace(observed, requests=requests) if devices else observed

    def _without_node(self, observed: DelegateObserved) -> DelegateObserved:
        """The same, with what is known of the node that should be added for it."""
        if refusal := self._refusals.get(observed.placement):
            return msgspec.structs.replace(observed, problem=refusal, refused=True)
        placement = self._placements.ledger.placements.get(observed.placement)
        if placement is None or not (pool := pool_to_grow(placement.node)):
            return observed
        waits = f"waits for a new node ({self._pool_text(pool)})"
        return msgspec.structs.replace(observed, problem=waits)

    def _publish_late(self, placement: str) -> None:
        pod = self._pods.delegates.get(placement)
        owned = owner(pod, self._keys) if pod is not None else None
        if pod is not None and owned is not None:
            self._publish(owned, pod)

    def _publish_gone(self, source: str, placement: str, pod: PodKey, end: End) -> None:
        self._usage.remove_delegate(placement)
        self._problems.pop(placement, None)
        self._refusals.pop(placement, None)
        if source in self._gone:
            self._gone[source].add(placement)
        self._filter(source).forget(placement)
        gone = DelegateGone(placement=placement, namespace=pod.namespace, name=pod.name, end=end)
        self._publisher.offer(delegate_channel(source), gone)
        fields = self._fields(placement)
        _logger.debug("delegate %s of %s: published its end, %s", pod, source, end, extra=fields)

    def _fields(self, placement: str) -> Fields:
        return placement_fields(self._placements.ledger.placements.get(placement))

    def _filter(self, source: str) -> ChangeFilter:
        if source not in self._filters:
            channel = delegate_channel(source)
            self._filters[source] = ChangeFilter(self._publisher, channel, self.throttle)
        return self._filters[source]


def _end(phase: str, *, started: bool, deleting: bool) -> End:
    """How a delegate ended, by its last known state. One that is deleted before it started ends as
    Failed, too.
    """
    if phase == Phase.SUCCEEDED:
        return End.SUCCEEDED
    if phase == Phase.FAILED and (started or not deleting):
        return End.FAILED
    return End.DELETED if deleting else End.UNKNOWN
