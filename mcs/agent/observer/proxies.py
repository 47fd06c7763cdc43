"""Channel ``proxy``: this cluster's proxies and virtual nodes.

Of labels, annotations and the like only a digest is published, and seldom if a controller writes
them all the time.
"""

from __future__ import annotations

import logging
from collections.abc import Callable

import msgspec

from mcs.agent.observer.change_filter import ChangeFilter
from mcs.agent.observer.missing import MissingObjects
from mcs.agent.observer.publisher import Publisher
from mcs.agent.observer.throttle import Throttle
from mcs.events import subjects
from mcs.events.constraints import Dependency, Preference
from mcs.events.observations import ProxyGone, ProxyObserved
from mcs.kubernetes.kinds import Node, Pod
from mcs.kubernetes.objects.claim_templates import with_claims
from mcs.kubernetes.objects.dependencies import CLAIM_TEMPLATE
from mcs.kubernetes.observations import (
    phase_of,
    proxy_deleted,
    proxy_observed,
    virtual_node_observed,
)
from mcs.kubernetes.pods.ownership import Role
from mcs.names import Keys
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.pods import PodEvent, PodInformer
from mcs.runtime.log_fields import proxy_fields
from mcs.runtime.pod_writes import key_of

_logger = logging.getLogger(__name__)


class ProxyReporter:
    """Publishes proxies and virtual nodes. One that waits is published once it is known what it
    lacks (``missing``). ``defaults``: what pods prefer that say nothing of their own.
    """

    def __init__(
        self, publisher: Publisher, keys: Keys, pods: PodInformer, cluster: Cluster, clock: Clock
    ) -> None:
        self.defaults: Callable[[Pod], tuple[Preference, ...]] = lambda _: ()
        self.missing = MissingObjects(cluster, clock, self._publish_again)
        self.throttle = Throttle(clock, self._publish_again, name="proxy changes")
        self._filter = ChangeFilter(publisher, subjects.PROXY, self.throttle)
        self._keys = keys
        self._pods = pods

    def begin(self) -> None:
        """A resync begins: publish everything again."""
        self._filter.reset()

    def on_pod(self, event: PodEvent) -> None:
        """Handle an event of a pod."""
        if event.role not in {Role.PROXY, Role.HOME}:
            return
        before, after, metadata = event.before, event.after, event.pod.metadata
        if after is None:
            gone = ProxyGone(uid=metadata.uid, namespace=metadata.namespace, name=metadata.name)
            self.missing.forget(metadata.uid)
            self._filter.forget(metadata.uid, gone)
            self._filter.forget(_deletion(metadata.uid))
            fields = proxy_fields(event.pod)
            _logger.debug("proxy %s: published its end", key_of(event.pod), extra=fields)
        elif before is None or not self._filter.has(metadata.uid) or _may_differ(before, after):
            self._publish(after)

    def on_node(self, before: Node | None, after: Node | None) -> None:
        """Handle an event of a virtual node."""
        node = after or before
        observed = virtual_node_observed(node, self._keys) if node is not None else None
        if observed is None:
            return
        key = f"node/{observed.target}"
        if after is None:
            self._filter.forget(key, msgspec.structs.replace(observed, present=False))
        else:
            self._filter.publish(key, observed)

    def publish_now(self, uid: str) -> None:
        """Publish a proxy as it is, though it changes often: its target waits for that."""
        pod = self._pods.proxies.get(uid)
        if pod is not None:
            self._publish(pod, urgent=True)

    def _must_stay(self, proxy: ProxyObserved) -> bool:
        """Whether only this cluster may run the pod, as it is. What it lacks then keeps it waiting
        on its node, as it does with any pod.
        """
        return proxy.may_stay and proxy.pinned_to == self._pods.home

    def _observed(self, pod: Pod) -> ProxyObserved:
        observed = proxy_observed(pod, self._keys)
        if observed.problem or observed.constraints.preferred:
            return observed
        preferred = self.defaults(pod)
        constraints = msgspec.structs.replace(observed.constraints, preferred=preferred)
        return msgspec.structs.replace(observed, constraints=constraints)

    def _looked_up(self, pod: Pod, observed: ProxyObserved) -> tuple[Dependency, ...]:
        """The dependencies to look up: all while a pod waits, and then still its claim templates,
        as it goes on to request their devices. Where devices are not counted, it stays with them.
        """
        waits, counted = _waits(pod), self._pods.devices is not None
        return tuple(
            each
            for each in observed.dependencies
            if (counted if each.kind == CLAIM_TEMPLATE else waits)
        )

    def _publish_again(self, uid: str) -> None:
        pod = self._pods.proxies.get(uid)
        if pod is not None:
            self._publish(pod)

    def _publish(self, pod: Pod, *, urgent: bool = False) -> None:
        uid, name = pod.metadata.uid, key_of(pod)
        plain = uid not in self._pods.proxies  # it runs here
        if plain and self._filter.has(uid) and not phase_of(pod).ended:
            return
        observed = self._observed(pod)
        if plain or observed.ended or self._must_stay(observed):
            self.missing.forget(uid)
        else:
            needed = self._looked_up(pod, observed)
            missing = self.missing.of(uid, pod.metadata.namespace, needed)
            if missing is None:
                return  # it is published when that is known
            if _waits(pod):
                observed = msgspec.structs.replace(observed, missing=missing)
            if templates := self.missing.templates(uid):
                observed = with_claims(observed, templates)
        lasting = msgspec.structs.replace(observed, digest="")
        if self._filter.publish(uid, observed, lasting, urgent=urgent):
            _logger.debug("proxy %s: published", name, extra=proxy_fields(pod))
        deleted = None if plain else proxy_deleted(pod)
        if deleted is not None and self._filter.publish(_deletion(uid), deleted):
            _logger.debug("proxy %s: published its deletion", name, extra=proxy_fields(pod))


def _deletion(uid: str) -> str:
    return f"{uid}/deletion"


def _waits(pod: Pod) -> bool:
    """Whether the proxy may still be placed."""
    ended = phase_of(pod).ended
    return not (pod.spec.node_name or ended or pod.metadata.deletion_timestamp)


def _may_differ(before: Pod, after: Pod) -> bool:
    """Whether the observation may differ. Feedback writes a proxy's status often, and parsing the
    manifest each time is expensive.
    """
    old, new = before.metadata, after.metadata
    return (
        before.spec != after.spec
        or before.status.phase != after.status.phase
        or (bool(after.spec.readiness_gates) and before.status != after.status)
        or (old.annotations, old.labels) != (new.annotations, new.labels)
        or (old.deletion_timestamp, old.deletion_grace_period_seconds)
        != (new.deletion_timestamp, new.deletion_grace_period_seconds)
    )
