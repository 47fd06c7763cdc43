"""A pod informer, which lists and watches the cluster's pods once for all controllers.

Proxies, delegates and foreign pods are cached in full. For all other pods, only the resource usage
matters. Each of them is cached as a `PodObserved` event with interned strings and requests, so
20,000 pods need little memory (`bench.agent` measures this).

Pods are identified by uid. If a pod is deleted and recreated with the same name between two
watches, it counts as two pods, and handlers are notified of the deletion of the first one.
"""

from __future__ import annotations

import asyncio
import logging
import sys
from collections.abc import Callable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Any, Final, NamedTuple

import msgspec

from mcs.admission.not_elected import is_meant_to_be_elected
from mcs.errors import BadQuantity
from mcs.events.constraints import Constraints
from mcs.events.observations import PodObserved
from mcs.kubernetes.kinds import PODS, Metadata, Pod, PodSpec
from mcs.kubernetes.observations import observe_pod
from mcs.kubernetes.ownership import DelegateOwner, PodRole, classify_pod, find_delegate_owner
from mcs.kubernetes.pod_state import UNGATED_STATES, find_local_placement, get_pod_state
from mcs.kubernetes.pods.constraints import extract_scheduling_constraints
from mcs.names import ClusterName, Keys
from mcs.ports import Clock, Cluster
from mcs.quantities import Resources, interned
from mcs.runtime.informers.claim_users import ClaimUserIndex
from mcs.runtime.informers.isolation import skip_object_on_error
from mcs.runtime.informers.reflector import Reflector
from mcs.runtime.pod_writes import get_pod_key


class PodEvent(NamedTuple):
    """A change of a proxy, a delegate, or a foreign pod (any other pod for a virtual node).

    A local pod counts as a delegate. When it is placed, `before` is its last state as a proxy.

    Attributes:
        role: The role of the pod.
        owner: The source cluster and placement of a delegate, and None for other pods.
        before: The old state, or None if the pod was created.
        after: The new state, or None if the pod was deleted.
    """

    role: PodRole
    owner: DelegateOwner | None
    before: Pod | None
    after: Pod | None

    @property
    def pod(self) -> Pod:
        """The most recent state of the pod."""
        pod = self.after or self.before
        assert pod is not None, "an event is about a pod"
        return pod


PodEventHandler = Callable[[PodEvent], None]
"""A callback for each change and for each pod of a full list. It must not block or raise."""

UsageHandler = Callable[[PodObserved | None, PodObserved | None], None]
"""A callback with the old and new resource usage of an ordinary pod. None means no usage."""

UnelectedHandler = Callable[[Pod], None]
"""A callback for a pod that requests a cluster but was not turned into a proxy.

It is called whenever such a pod is listed or modified.
"""

# This placeholder is used as the deletionTimestamp of a pod that the API server removed without
# ever setting that field.
_UNSEEN_DELETION: Final = "unseen"

_logger = logging.getLogger(__name__)


class UnschedulablePod(PodObserved, frozen=True, kw_only=True):
    """A pod that mcs does not manage and that waits for a node. It is never published."""

    constraints: Constraints


class PodWithRole(NamedTuple):
    """A cached pod with its role, such as proxy or delegate, and a delegate's placement."""

    role: PodRole
    owner: DelegateOwner | None
    pod: Pod

    @property
    def key(self) -> str:
        """The pod's key in the cache: the placement ID for a delegate, and otherwise the UID."""
        return self.owner.placement if self.owner else self.pod.metadata.uid


class PodInformer:
    """A cache of the cluster's pods, grouped by role (see `PodRole`).

    `virtual_nodes` must be a live view of the names of the cluster's virtual nodes. Call
    `reclassify` whenever it changes.

    Attributes:
        proxies: The proxies by uid.
        delegates: The delegates and local pods by placement id.
        foreign: The foreign pods by uid.
        others: The resource usage of all remaining pods by uid.
        devices: The allocated DRA devices by pod uid, or None if devices are not counted.
        claim_users: The Pending pods that mount claims and that mcs does not place.
        on_claim_user: Called when such a pod is listed or modified. If None, none are cached.
        synced: Set after the first list.
        home: The name of this cluster.
    """

    def __init__(
        self,
        cluster: Cluster,
        keys: Keys,
        clock: Clock,
        *,
        home: ClusterName,
        virtual_nodes: AbstractSet[str] = frozenset(),
    ) -> None:
        self.proxies: dict[str, Pod] = {}
        self.delegates: dict[str, Pod] = {}
        self.foreign: dict[str, Pod] = {}
        self.others: dict[str, PodObserved] = {}
        self.devices: Mapping[str, Resources] | None = None
        self.claim_users = ClaimUserIndex()
        self.on_claim_user: Callable[[Pod], None] | None = None
        # The UIDs of the pods in `claim_users` that the current list request has returned so far.
        self._listed_claim_users: set[str] = set()
        self.synced = asyncio.Event()
        self._keys = keys
        self.home = home
        self._virtual_nodes = virtual_nodes
        self._tables = {
            PodRole.PROXY: self.proxies,
            PodRole.DELEGATE: self.delegates,
            PodRole.LOCAL: self.delegates,
            PodRole.FOREIGN: self.foreign,
        }
        # An index by UID of all pods in `proxies`, `delegates` and `foreign`.
        self._by_uid: dict[str, PodWithRole] = {}
        self._handlers: list[PodEventHandler] = []
        self._usage_handlers: list[UsageHandler] = []
        self._unelected_handlers: list[UnelectedHandler] = []
        self._reflector = Reflector(cluster, PODS.keeping(self._transform_or_skip), clock, self)

    def add_event_handler(self, handler: PodEventHandler) -> None:
        """Call `handler` for every future change of a proxy, delegate or `PodRole.FOREIGN` pod."""
        self._handlers.append(handler)

    def add_usage_handler(self, handler: UsageHandler) -> None:
        """Call `handler` whenever the resource usage of a pod that mcs does not manage changes."""
        self._usage_handlers.append(handler)

    def add_missed_webhook_handler(self, handler: UnelectedHandler) -> None:
        """Call `handler` for pods that are annotated for mcs but were not turned into proxies."""
        self._unelected_handlers.append(handler)

    async def run(self) -> None:
        """List and watch the pods until cancelled."""
        await self._reflector.run()

    def get(self, uid: str) -> Pod | None:
        """Return the cached proxy, delegate or `PodRole.FOREIGN` pod with this UID, or None."""
        cached = self._by_uid.get(uid)
        return cached.pod if cached else None

    def get_owner(self, uid: str) -> DelegateOwner | None:
        """Return the source and placement of the delegate with this uid, or None."""
        cached = self._by_uid.get(uid)
        return cached.owner if cached else None

    def list_pods_as_events(self) -> list[PodEvent]:
        """Return a `PodEvent` for each cached proxy, delegate and `PodRole.FOREIGN` pod.

        The old and the new state of each event are equal.
        """
        return [PodEvent(role, owner, pod, pod) for role, owner, pod in self._by_uid.values()]

    def list_delegates_from(self, source: str) -> list[PodEvent]:
        """Return a `PodEvent` for each cached delegate whose source cluster is `source`.

        The old and the new state of each event are equal.
        """
        return [
            event
            for event in self.list_pods_as_events()
            if event.owner and event.owner.source == source
        ]

    def _transform_or_skip(self, pod: Pod) -> PodWithRole | PodObserved | None:
        with skip_object_on_error(PODS, pod.metadata):
            entry = self.transform(pod)
            if pod.metadata.uid in self.claim_users.pods:
                self._listed_claim_users.add(pod.metadata.uid)
            return entry
        return None

    def transform(self, pod: Pod) -> PodWithRole | PodObserved | None:
        """Convert a pod to the form in which it is cached, or return None to leave it uncached."""
        pod_owner = find_delegate_owner(pod, self._keys)
        if pod_owner is not None:
            return PodWithRole(PodRole.DELEGATE, pod_owner, pod)
        pod_role = classify_pod(pod, self._keys, virtual_nodes=self._virtual_nodes)
        self._track_claim_user(pod, pod_role)
        if pod_role is PodRole.OTHER and is_meant_to_be_elected(pod, self._keys):
            for handler in self._unelected_handlers:
                handler(pod)
        if pod_role is PodRole.LOCAL and (placement := find_local_placement(pod, self._keys)):
            pod_owner = DelegateOwner(self.home, placement)
        return (
            _compute_usage(pod)
            if pod_role is PodRole.OTHER
            else PodWithRole(pod_role, pod_owner, pod)
        )

    def _track_claim_user(self, pod: Pod, role: PodRole) -> None:
        if self.on_claim_user is None:
            return
        is_waiting = pod.status.phase == "Pending" and not pod.metadata.deletion_timestamp
        if not is_waiting or role not in {PodRole.OTHER, PodRole.FOREIGN}:
            self.claim_users.discard(pod.metadata.uid)
        elif self.claim_users.add(pod):
            self.on_claim_user(pod)

    def replace(self, items: Sequence[Any]) -> None:
        """Replace the cache with the result of a list request, already converted by `transform`."""
        pods: list[PodWithRole | PodObserved] = [pod for pod in items if pod is not None]
        for uid in self.claim_users.pods.keys() - self._listed_claim_users:
            self.claim_users.discard(uid)
        self._listed_claim_users.clear()
        listed = {_uid(pod) for pod in pods}
        for uid in [*self._by_uid, *self.others]:
            if uid not in listed:
                self._remove(uid)
        for pod in pods:
            identity = pod if isinstance(pod, PodObserved) else pod.pod.metadata
            with skip_object_on_error(
                PODS, Metadata(name=identity.name, namespace=identity.namespace)
            ):
                self._set(pod)
        self.synced.set()

    def update(self, pod: Pod) -> None:
        """Cache a pod that was created or modified."""
        entry = self.transform(pod)
        if entry is None:
            self._remove(pod.metadata.uid)
        else:
            self._set(entry)

    def delete(self, pod: Pod) -> None:
        """Remove a deleted pod from the cache.

        Handlers first receive the pod's final state, because they may not have seen it yet.
        """
        uid = pod.metadata.uid
        if uid in self._by_uid:
            if pod.metadata.deletion_timestamp is None:
                # When a pod is deleted with a grace period of 0, the API server removes it without
                # setting deletionTimestamp. Handlers use that field to recognize a deletion, so set
                # it to a placeholder.
                metadata = msgspec.structs.replace(
                    pod.metadata, deletion_timestamp=_UNSEEN_DELETION
                )
                pod = msgspec.structs.replace(pod, metadata=metadata)
            self.update(pod)
        self.claim_users.discard(uid)
        self._remove(uid)

    def recompute_pod_roles(self) -> None:
        """Recompute the roles of the cached pods, after a virtual node was created or deleted.

        The set of virtual nodes determines which pods are `PodRole.FOREIGN`.
        """
        moved = [
            _to_minimal_pod(usage)
            for usage in self.others.values()
            if usage.node in self._virtual_nodes
        ]
        moved += [
            pod for pod in self.foreign.values() if pod.spec.node_name not in self._virtual_nodes
        ]
        for pod in moved:
            self.update(pod)

    def set_devices(self, devices: Mapping[str, Resources]) -> None:
        """Set the allocated DRA devices by pod uid, and notify handlers of the affected pods."""
        before, self.devices = self.devices or {}, devices
        for uid in sorted({*before, *devices}):
            if before.get(uid) == devices.get(uid):
                continue
            if cached := self._by_uid.get(uid):
                self._notify(PodEvent(cached.role, cached.owner, cached.pod, cached.pod))
            elif usage := self.others.get(uid):
                old_devices = before.get(uid, {})
                other_requests = {
                    name: count for name, count in usage.requests.items() if name not in old_devices
                }
                self._set_usage(
                    uid, msgspec.structs.replace(usage, requests=interned(other_requests))
                )

    def _set(self, entry: PodWithRole | PodObserved) -> None:
        uid = _uid(entry)
        if isinstance(entry, PodObserved):
            self._set_usage(uid, entry)
        elif self._is_duplicate_delegate(entry):
            self._set_usage(uid, _compute_usage(entry.pod))
        else:
            self._set_pod(uid, entry)

    def _is_duplicate_delegate(self, entry: PodWithRole) -> bool:
        """Return whether another pod is already the delegate of this pod's placement."""
        if entry.owner is None:
            return False
        first = self.delegates.get(entry.owner.placement)
        if first is None or first.metadata.uid == entry.pod.metadata.uid:
            return False
        _logger.warning(
            "pod %s is ignored: its placement labels duplicate those of pod %s",
            get_pod_key(entry.pod),
            first.metadata.name,
        )
        return True

    def _set_pod(self, uid: str, entry: PodWithRole) -> None:
        # The source's own scheduler can bind a proxy that has lost its gate. Until that pod has a
        # local placement, it needs and uses capacity like any pod that mcs does not manage.
        is_ordinary = (
            entry.role is PodRole.PROXY and get_pod_state(entry.pod, self._keys) in UNGATED_STATES
        )
        self._update_usage(uid, _compute_usage(entry.pod) if is_ordinary else None)
        cached = self._by_uid.get(uid, entry)
        table, former_delegate = self._tables[entry.role], None
        before = table.get(entry.key)
        if cached.role is PodRole.PROXY and entry.role is PodRole.LOCAL:
            # The scheduler placed this pod in its source cluster, so the same pod changes from a
            # proxy to a local pod. Notify the handlers of an update instead of a deletion of the
            # proxy.
            before = self.proxies.pop(uid)
        elif cached.role is PodRole.LOCAL and entry.role is PodRole.PROXY:
            # The pod was placed in its source cluster, but now waits for another cluster. It
            # changes from a local pod back to a proxy.
            before = former_delegate = self.delegates.pop(cached.key)
        elif (cached.role, cached.key) != (entry.role, entry.key):
            self._remove(uid)
        table[entry.key] = entry.pod
        self._by_uid[uid] = entry
        self._notify(PodEvent(entry.role, entry.owner, before, entry.pod))
        if former_delegate is not None:
            self._notify(PodEvent(PodRole.DELEGATE, cached.owner, former_delegate, None))

    def _set_usage(self, uid: str, after: PodObserved | None) -> None:
        if uid in self._by_uid:
            self._remove(uid)
        self._update_usage(uid, after)

    def _update_usage(self, uid: str, after: PodObserved | None) -> None:
        before = self.others.get(uid)
        if after is not None:
            if devices := (self.devices or {}).get(uid):
                requests = interned({**after.requests, **devices})
                after = msgspec.structs.replace(after, requests=requests)
            self.others[uid] = after
        elif before is not None:
            del self.others[uid]
        else:
            return
        for handler in self._usage_handlers:
            handler(before, after)

    def _remove(self, uid: str) -> None:
        cached = self._by_uid.pop(uid, None)
        self._update_usage(uid, None)
        if cached is None:
            return
        del self._tables[cached.role][cached.key]
        self._notify(PodEvent(cached.role, cached.owner, cached.pod, None))

    def _notify(self, event: PodEvent) -> None:
        for handler in self._handlers:
            handler(event)


def _uid(entry: PodWithRole | PodObserved) -> str:
    return entry.uid if isinstance(entry, PodObserved) else entry.pod.metadata.uid


def _compute_usage(pod: Pod) -> PodObserved | None:
    """Return the resource usage of a pod that mcs does not manage, or None if it uses none.

    The values are interned, because thousands of pods share a few namespaces, nodes and requests.
    """
    try:
        observed = observe_pod(pod)
    except BadQuantity as error:
        _logger.warning("pod %s is ignored: %s", get_pod_key(pod), error)
        return None
    if observed is None:
        return None
    if not observed.node:
        constraints = extract_scheduling_constraints(pod.spec)
        observed = UnschedulablePod(**msgspec.structs.asdict(observed), constraints=constraints)
    return msgspec.structs.replace(
        observed,
        namespace=sys.intern(observed.namespace),
        node=sys.intern(observed.node),
        requests=interned(observed.requests),
    )


def _to_minimal_pod(usage: PodObserved) -> Pod:
    """Rebuild a minimal pod from its cached usage, once its node turns out to be virtual."""
    return Pod(
        metadata=Metadata(name=usage.name, namespace=usage.namespace, uid=usage.uid),
        spec=PodSpec(node_name=usage.node),
    )
