"""Pod informer: this cluster's pods, listed and watched once for all controllers.

Proxies, delegates and foreign pods are stored whole. Of all other pods only the use of capacity
matters: each is stored as one ``PodObserved`` that shares strings and requests with others, so that
twenty thousand pods fit into little memory (``bench.agent`` measures it).

A pod's identity is its uid. A pod that is deleted and created again under its name while no watch
runs counts as two pods, and handlers are called for the end of the first.
"""

from __future__ import annotations

import asyncio
import logging
import sys
from collections.abc import Callable, Mapping, Sequence
from collections.abc import Set as AbstractSet
from typing import Any, Final, NamedTuple

import msgspec

from mcs.errors import BadQuantity
from mcs.events.observations import PodObserved
from mcs.kubernetes.admission.not_elected import asks
from mcs.kubernetes.kinds import PODS, Metadata, Pod, PodSpec
from mcs.kubernetes.observations import pod_observed
from mcs.kubernetes.pods.ownership import Owner, Role, home_placement, owner, role
from mcs.names import ClusterName, Keys
from mcs.ports import Clock, Cluster
from mcs.quantities import Resources, interned
from mcs.runtime.informers.isolation import isolated
from mcs.runtime.informers.reflector import Reflector
from mcs.runtime.pod_writes import key_of


class PodEvent(NamedTuple):
    """A change of a proxy, a delegate or a foreign pod. ``owner``: a delegate's source and
    placement. A pod that runs at home is a delegate; its ``before`` may be the proxy that it was.
    """

    role: Role
    owner: Owner | None
    before: Pod | None  # None: created
    after: Pod | None  # None: deleted

    @property
    def pod(self) -> Pod:
        """The pod as last seen."""
        pod = self.after or self.before
        assert pod is not None, "an event is about a pod"
        return pod


PodEventHandler = Callable[[PodEvent], None]
"""Called for each change, and for each pod of each full list. It must neither block nor raise."""

UsageHandler = Callable[[PodObserved | None, PodObserved | None], None]
"""Called with what another pod uses, before (None: nothing) and after (None: nothing) a change."""

UnelectedHandler = Callable[[Pod], None]
"""Called with each pod that asks for a cluster and is no proxy, when it is listed or changes."""

_UNSEEN_DELETION: Final = "unseen"  # stands for the time of a deletion that no watch showed

_logger = logging.getLogger(__name__)


class ClassifiedPod(NamedTuple):
    """A pod that mcs deals with, its labels parsed once."""

    role: Role
    owner: Owner | None
    pod: Pod

    @property
    def key(self) -> str:
        """Its key in the table of its role."""
        return self.owner.placement if self.owner else self.pod.metadata.uid


class PodInformer:
    """The pods by role. ``synced`` is set after the first list.

    ``proxies``, ``foreign`` (see ``Role``) and ``others`` (what all remaining pods use) are keyed
    by uid, ``delegates`` by placement id. ``home`` is this cluster. ``virtual_nodes`` is a live set
    of the names of its virtual nodes: call ``reclassify`` when it changes. ``devices``: what pods
    have of these, by uid; None: this cluster's are not counted.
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
        self.synced = asyncio.Event()
        self._keys = keys
        self.home = home
        self._virtual_nodes = virtual_nodes
        self._tables = {
            Role.PROXY: self.proxies,
            Role.DELEGATE: self.delegates,
            Role.HOME: self.delegates,
            Role.FOREIGN: self.foreign,
        }
        self._known: dict[str, ClassifiedPod] = {}  # what is in these tables, by uid
        self._handlers: list[PodEventHandler] = []
        self._usage_handlers: list[UsageHandler] = []
        self._unelected_handlers: list[UnelectedHandler] = []
        self._reflector = Reflector(cluster, PODS.keeping(self._keep), clock, self)

    def add_event_handler(self, handler: PodEventHandler) -> None:
        """Call ``handler`` for every later change of a proxy, a delegate or a foreign pod."""
        self._handlers.append(handler)

    def add_usage_handler(self, handler: UsageHandler) -> None:
        """Call ``handler`` for every later change of what other pods use."""
        self._usage_handlers.append(handler)

    def add_unelected_handler(self, handler: UnelectedHandler) -> None:
        """Call ``handler`` for pods that ask for a cluster and are no proxies."""
        self._unelected_handlers.append(handler)

    async def run(self) -> None:
        """List and watch, until cancelled."""
        await self._reflector.run()

    def get(self, uid: str) -> Pod | None:
        """The proxy, delegate or foreign pod with this uid."""
        known = self._known.get(uid)
        return known.pod if known else None

    def owner_of(self, uid: str) -> Owner | None:
        """The owner of the pod with this uid, if it is a delegate."""
        known = self._known.get(uid)
        return known.owner if known else None

    def events(self) -> list[PodEvent]:
        """All proxies, delegates and foreign pods, as events that change nothing."""
        return [PodEvent(role, owner, pod, pod) for role, owner, pod in self._known.values()]

    def delegates_of(self, source: str) -> list[PodEvent]:
        """The delegates of a source cluster, as such events."""
        return [each for each in self.events() if each.owner and each.owner.source == source]

    def _keep(self, pod: Pod) -> ClassifiedPod | PodObserved | None:
        with isolated(PODS, pod.metadata):
            return self.transform(pod)
        return None

    def transform(self, pod: Pod) -> ClassifiedPod | PodObserved | None:
        """What is stored of a pod; None if that is nothing."""
        owned = owner(pod, self._keys)
        if owned is not None:
            return ClassifiedPod(Role.DELEGATE, owned, pod)
        found = role(pod, self._keys, virtual_nodes=self._virtual_nodes)
        if found is Role.OTHER and asks(pod, self._keys):
            for handler in self._unelected_handlers:
                handler(pod)
        if found is Role.HOME and (placement := home_placement(pod, self._keys)):
            owned = Owner(self.home, placement)
        return _usage(pod) if found is Role.OTHER else ClassifiedPod(found, owned, pod)

    def replace(self, items: Sequence[Any]) -> None:
        """See ``Store.replace``; ``items`` are what ``transform`` returned."""
        pods: list[ClassifiedPod | PodObserved] = [pod for pod in items if pod is not None]
        listed = {_uid(pod) for pod in pods}
        for uid in [*self._known, *self.others]:
            if uid not in listed:
                self._remove(uid)
        for pod in pods:
            named = pod if isinstance(pod, PodObserved) else pod.pod.metadata
            with isolated(PODS, Metadata(name=named.name, namespace=named.namespace)):
                self._set(pod)
        self.synced.set()

    def update(self, pod: Pod) -> None:
        """See ``Store.update``."""
        kept = self.transform(pod)
        if kept is None:
            self._remove(pod.metadata.uid)
        else:
            self._set(kept)

    def delete(self, pod: Pod) -> None:
        """See ``Store.delete``. Handlers get the last state first: it may be news."""
        uid = pod.metadata.uid
        if uid in self._known:
            if pod.metadata.deletion_timestamp is None:
                # With grace 0 the API server deletes a pod without showing the request.
                metadata = msgspec.structs.replace(
                    pod.metadata, deletion_timestamp=_UNSEEN_DELETION
                )
                pod = msgspec.structs.replace(pod, metadata=metadata)
            self.update(pod)
        self._remove(uid)

    def reclassify(self) -> None:
        """Find foreign pods anew, after a virtual node was created or deleted."""
        moved = [_as_pod(used) for used in self.others.values() if used.node in self._virtual_nodes]
        moved += [
            pod for pod in self.foreign.values() if pod.spec.node_name not in self._virtual_nodes
        ]
        for pod in moved:
            self.update(pod)

    def set_devices(self, devices: Mapping[str, Resources]) -> None:
        """Take the devices that pods have."""
        before, self.devices = self.devices or {}, devices
        for uid in sorted({*before, *devices}):
            if before.get(uid) == devices.get(uid):
                continue
            if known := self._known.get(uid):
                self._notify(PodEvent(known.role, known.owner, known.pod, known.pod))
            elif used := self.others.get(uid):
                had = before.get(uid, {})
                own = {name: count for name, count in used.requests.items() if name not in had}
                self._set_usage(uid, msgspec.structs.replace(used, requests=interned(own)))

    def _set(self, kept: ClassifiedPod | PodObserved) -> None:
        uid = _uid(kept)
        if isinstance(kept, PodObserved):
            self._set_usage(uid, kept)
        elif self._is_copy(kept):
            self._set_usage(uid, _usage(kept.pod))
        else:
            self._set_pod(uid, kept)

    def _is_copy(self, kept: ClassifiedPod) -> bool:
        """Whether this pod only has a copy of a delegate's labels."""
        if kept.owner is None:
            return False
        first = self.delegates.get(kept.owner.placement)
        if first is None or first.metadata.uid == kept.pod.metadata.uid:
            return False
        _logger.warning(
            "pod %s is ignored: its placement labels are a copy of those of pod %s",
            key_of(kept.pod),
            first.metadata.name,
        )
        return True

    def _set_pod(self, uid: str, kept: ClassifiedPod) -> None:
        if uid in self.others:
            self._remove(uid)
        known = self._known.get(uid, kept)
        table, left = self._tables[kept.role], None
        before = table.get(kept.key)
        if known.role is Role.PROXY and kept.role is Role.HOME:
            before = self.proxies.pop(uid)
        elif known.role is Role.HOME and kept.role is Role.PROXY:  # it leaves for another cluster
            before = left = self.delegates.pop(known.key)
        elif (known.role, known.key) != (kept.role, kept.key):
            self._remove(uid)
        table[kept.key] = kept.pod
        self._known[uid] = kept
        self._notify(PodEvent(kept.role, kept.owner, before, kept.pod))
        if left is not None:
            self._notify(PodEvent(Role.DELEGATE, known.owner, left, None))

    def _set_usage(self, uid: str, after: PodObserved | None) -> None:
        if uid in self._known:
            self._remove(uid)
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
        known = self._known.pop(uid, None)
        if known is None:
            self._set_usage(uid, None)
            return
        del self._tables[known.role][known.key]
        self._notify(PodEvent(known.role, known.owner, known.pod, None))

    def _notify(self, event: PodEvent) -> None:
        for handler in self._handlers:
            handler(event)


def _uid(kept: ClassifiedPod | PodObserved) -> str:
    return kept.uid if isinstance(kept, PodObserved) else kept.pod.metadata.uid


def _usage(pod: Pod) -> PodObserved | None:
    """What another pod uses. Thousands share a few namespaces, nodes and requests."""
    try:
        observed = pod_observed(pod)
    except BadQuantity as error:
        _logger.warning("pod %s is ignored: %s", key_of(pod), error)
        return None
    if observed is None:
        return None
    return msgspec.structs.replace(
        observed,
        namespace=sys.intern(observed.namespace),
        node=sys.intern(observed.node),
        requests=interned(observed.requests),
    )


def _as_pod(used: PodObserved) -> Pod:
    """What is known of a pod that turned out to be foreign."""
    return Pod(
        metadata=Metadata(name=used.name, namespace=used.namespace, uid=used.uid),
        spec=PodSpec(node_name=used.node),
    )
