"""The `capacity` channel: the consent that a source gives with its `to.` labels.

The scheduler must know the consent before it places a pod. Labels and pods arrive on different
watches, so a new pod can overtake a label that was set just before it. A new proxy is therefore
published only after the API server has confirmed the cached labels of its namespace. One
confirmation serves all new pods of a namespace.
"""

from __future__ import annotations

import asyncio
from collections import Counter
from collections.abc import Callable
from typing import Any, Final, NamedTuple

import msgspec

from mcs.agent.observer.publisher import ObservationPublisher
from mcs.errors import ClusterError, NotFound
from mcs.events import subjects
from mcs.events.object_values import Consent
from mcs.events.observations import ObjectGone, ObjectObserved
from mcs.kubernetes.consent import (
    list_targets_of_accounts,
    list_targets_of_object,
    list_targets_of_pods,
    list_targets_of_services,
)
from mcs.kubernetes.kinds import NAMESPACES, SERVICE_ACCOUNTS, SERVICES, Kind, Object
from mcs.kubernetes.objects.dependencies import CONSENT, SINGLE_SERVICES
from mcs.ports import Clock, Cluster
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.runtime.informers.informer import Informer
from mcs.runtime.workqueue import WorkQueue

# The delay before the labels are compared again, after the cache has turned out to be behind.
RETRY_S: Final = 0.2
WORKERS: Final = 8


class _NamedConsent(NamedTuple):
    """The consent that the labels of one object give, and the name under which it is reported."""

    name: str
    consent: Consent


class ConsentReporter:
    """A reporter of the targets that may run a source's pods, and use its Services and accounts.

    If `relay` is false, remote pods cannot use the source's Services and ServiceAccounts. The
    reporter then reads only the labels of namespaces, which still restrict where pods run.

    Attributes:
        on_confirmed: Receives the uid of a proxy that `hold` has delayed, once it may be published.
    """

    def __init__(
        self, publisher: ObservationPublisher, cluster: Cluster, clock: Clock, *, relay: bool
    ) -> None:
        self.on_confirmed: Callable[[str], None] = lambda _: None
        self._publisher = publisher
        self._cluster = cluster
        self._has_relay = relay
        self._namespaces: Informer[Any, _NamedConsent] = Informer(
            cluster, NAMESPACES, clock, keep=self._read_namespace, on_change=self._on_change
        )
        self._accounts: Informer[Any, _NamedConsent] = Informer(
            cluster, SERVICE_ACCOUNTS, clock, keep=_read_account, on_change=self._on_change
        )
        self._services: Informer[Any, frozenset[str]] = Informer(
            cluster, SERVICES, clock, keep=_read_service, on_change=self._on_service
        )
        self._informers: list[Informer[Any, Any]] = [self._namespaces]
        if relay:
            self._informers += self._accounts, self._services
        # For each target, the number of Services whose labels name it.
        self._service_targets = Counter[str]()
        self._current: dict[str, Consent] = {}
        self._is_publishing = False
        # For each namespace, the uid and the ServiceAccount of each proxy that is held.
        self._held: dict[str, dict[str, str]] = {}
        self._queue = WorkQueue(self._confirm, clock, name="consent", workers=WORKERS)

    async def run(self) -> None:
        """Watch the labels and confirm them for new proxies, until cancelled."""
        async with EndlessTaskGroup() as tasks:
            for informer in self._informers:
                tasks.create_task(informer.run())
            tasks.create_task(self._queue.run())

    async def wait_until_synced(self) -> None:
        """Wait until the labels of all objects have been listed."""
        for informer in self._informers:
            await informer.synced.wait()

    def publish_all(self) -> None:
        """Publish every consent, and from now on each change. Each resync must call this."""
        self._is_publishing = True
        for name in self._current:
            self._publish(name)

    def hold(self, uid: str, namespace: str, account: str) -> None:
        """Hold a new proxy back until the labels that concern it are confirmed."""
        self._held.setdefault(namespace, {})[uid] = account
        self._queue.add(namespace)

    def is_held(self, uid: str, namespace: str) -> bool:
        """Return whether a proxy must not be published yet."""
        return uid in self._held.get(namespace, ())

    def _on_change(self, before: _NamedConsent | None, after: _NamedConsent | None) -> None:
        if after is not None:
            self._set(*after)
        elif before is not None:
            self._set(before.name, Consent())

    def _on_service(self, before: frozenset[str] | None, after: frozenset[str] | None) -> None:
        self._service_targets += Counter(after)
        self._service_targets -= Counter(before)
        self._set(SINGLE_SERVICES, Consent(services=tuple(sorted(self._service_targets))))

    def _set(self, name: str, consent: Consent) -> None:
        if self._current.get(name, Consent()) == consent:
            return
        if consent == Consent():
            del self._current[name]
        else:
            self._current[name] = consent
        if self._is_publishing:
            self._publish(name)

    def _publish(self, name: str) -> None:
        event: ObjectGone | ObjectObserved = ObjectGone(kind=CONSENT, name=name)
        if name in self._current:
            value = msgspec.json.encode(self._current[name]).decode()
            event = ObjectObserved(kind=CONSENT, name=name, value=value)
        self._publisher.offer(subjects.CAPACITY, event)

    async def _confirm(self, namespace: str) -> float | None:
        # Pods that arrive during the requests need their own confirmation, because a label could be
        # set between a response and the creation of such a pod.
        pods = dict(self._held.get(namespace, {}))
        if not pods:
            return None
        checks = [
            self._is_current(self._namespaces, NAMESPACES, self._read_namespace, "", namespace)
        ]
        if self._has_relay:
            checks.append(self._are_services_current(namespace))
            checks += (
                self._is_current(self._accounts, SERVICE_ACCOUNTS, _read_account, namespace, name)
                for name in sorted(set(pods.values()))
            )
        if not all(await asyncio.gather(*checks)):
            return RETRY_S
        for uid in pods:
            del self._held[namespace][uid]
            self.on_confirmed(uid)
        if not self._held[namespace]:
            del self._held[namespace]
        return None

    async def _is_current(
        self,
        informer: Informer[Any, _NamedConsent],
        kind: Kind[Any],
        read: Callable[[Object], _NamedConsent | None],
        namespace: str,
        name: str,
    ) -> bool:
        try:
            current = read(await self._cluster.get(kind, name, namespace=namespace))
        except NotFound:
            current = None
        except ClusterError:
            # A failing request must not keep pods from being placed, so trust the cache.
            return True
        return current == informer.objects.get(namespace, {}).get(name)

    async def _are_services_current(self, namespace: str) -> bool:
        try:
            services = (await self._cluster.list(SERVICES, namespace=namespace)).items
        except ClusterError:
            return True
        labeled = {
            item.metadata.name: targets for item in services if (targets := _read_service(item))
        }
        return labeled == self._services.objects.get(namespace, {})

    def _read_namespace(self, namespace: Object) -> _NamedConsent | None:
        targets = list_targets_of_pods(namespace.metadata.labels)
        access_labels = namespace.metadata.labels if self._has_relay else None
        services = list_targets_of_services(access_labels)
        consent = Consent(
            services=tuple(sorted(services)),
            identity=tuple(sorted(list_targets_of_accounts(access_labels))),
            pods=tuple(sorted(targets - services)),
        )
        return _NamedConsent(namespace.metadata.name, consent) if targets else None


def _read_account(account: Object) -> _NamedConsent | None:
    metadata = account.metadata
    targets = tuple(sorted(list_targets_of_object(metadata.labels)))
    name = f"{metadata.namespace}/{metadata.name}"
    return _NamedConsent(name, Consent(identity=targets)) if targets else None


def _read_service(service: Object) -> frozenset[str] | None:
    return list_targets_of_object(service.metadata.labels) or None
