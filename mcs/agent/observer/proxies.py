"""The `proxy` channel: the proxies and virtual nodes of this cluster.

Labels, annotations and the rest of the manifest are published only as a digest. Changes to the
digest are throttled, because some controllers update their pods constantly.
"""

from __future__ import annotations

import logging
import math
from collections.abc import Callable, Mapping

import msgspec

from mcs.agent.observer.change_filter import ObservationChangeFilter
from mcs.agent.observer.consent import ConsentReporter
from mcs.agent.observer.member_owners import MemberOwnerTracker
from mcs.agent.observer.missing_objects import MissingObjectTracker
from mcs.agent.observer.publisher import ObservationPublisher
from mcs.agent.observer.throttle import PerKeyRateLimiter
from mcs.events import subjects
from mcs.events.constraints import Dependency, Preference
from mcs.events.groups import Group
from mcs.events.observations import ProxyGone, ProxyObserved, UnsentManifest
from mcs.kubernetes.cluster_labels import combine_preferences
from mcs.kubernetes.kinds import Node, Pod
from mcs.kubernetes.objects.claim_templates import add_device_claim_requests
from mcs.kubernetes.objects.dependencies import CLAIM_TEMPLATE, DEFAULT_ACCOUNT
from mcs.kubernetes.observations import (
    observe_proxy,
    observe_proxy_deletion,
    observe_virtual_node,
)
from mcs.kubernetes.ownership import PodRole
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pods.identity import wants_target_identity
from mcs.kubernetes.pods.source_rules import MISSING_OBJECT_S, can_become_overdue
from mcs.kubernetes.pods.spark_executors import add_spark_executors
from mcs.names import Keys
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.pods import PodEvent, PodInformer
from mcs.runtime.log_fields import get_proxy_log_fields
from mcs.runtime.pod_writes import get_pod_key
from mcs.runtime.timestamps import measure_age_s
from mcs.runtime.workqueue import WorkQueue

_logger = logging.getLogger(__name__)


class ProxyReporter:
    """A reporter of the proxies and virtual nodes in a source.

    A pending proxy is published only after `missing` has looked up its dependencies.

    Attributes:
        defaults: Returns the cluster preferences of a pod's namespace.
        is_awaiting_node: Returns whether an autoscaler is adding a node for the pod with a uid.
        is_target: Whether this cluster also has the target role.
    """

    def __init__(
        self,
        publisher: ObservationPublisher,
        keys: Keys,
        pods: PodInformer,
        cluster: Cluster,
        clock: Clock,
        *,
        labels: Mapping[str, str] = {},
    ) -> None:
        self.defaults: Callable[[Pod], tuple[Preference, ...]] = lambda _: ()
        self.is_awaiting_node: Callable[[str], bool] = lambda _: False
        self.is_target = True
        self.missing = MissingObjectTracker(cluster, clock, self._republish)
        self.owners = MemberOwnerTracker(cluster, clock, self._republish_member)
        self.overdue = WorkQueue(self._publish_overdue, clock, name="overdue pods", workers=1)
        self._clock = clock
        self.throttle = PerKeyRateLimiter(clock, self._republish, name="proxy changes")
        self._filter = ObservationChangeFilter(publisher, subjects.PROXY, self.throttle)
        self._keys = keys
        self._pods = pods
        self._labels = labels
        self._unsent: dict[str, UnsentManifest] = {}
        # The uids of the proxies whose withdrawn delegate cannot be deleted.
        self._blocked: set[str] = set()
        self._consent: ConsentReporter | None = None

    def wait_for_consent(self, consent: ConsentReporter) -> None:
        """Publish each new proxy only after `consent` has confirmed the labels that concern it."""
        self._consent = consent
        consent.on_confirmed = self._republish

    def start_resync(self) -> None:
        """Start a resync, during which every proxy and virtual node is published again."""
        self._filter.reset()

    def on_pod(self, event: PodEvent) -> None:
        """Publish the change or deletion of an elected pod, and ignore all other pods."""
        if event.role not in {PodRole.PROXY, PodRole.LOCAL}:
            return
        before, after, metadata = event.before, event.after, event.pod.metadata
        if after is None:
            gone = ProxyGone(uid=metadata.uid, namespace=metadata.namespace, name=metadata.name)
            self.missing.forget(metadata.uid)
            self.owners.forget(metadata.uid)
            self._blocked.discard(metadata.uid)
            self._filter.forget(metadata.uid, gone)
            self._filter.forget(_make_deletion_key(metadata.uid))
            fields = get_proxy_log_fields(event.pod)
            _logger.debug("proxy %s: published its end", get_pod_key(event.pod), extra=fields)
        elif (
            before is None
            or not self._filter.was_published(metadata.uid)
            or _may_differ(before, after)
        ):
            if before is None and event.role is PodRole.PROXY:
                self._hold_for_consent(after)
            self._publish(after, even_if_local=before is None or _affects_local_pod(before, after))

    def on_node(self, before: Node | None, after: Node | None) -> None:
        """Publish the creation, change or deletion of a virtual node."""
        node = after or before
        observed = observe_virtual_node(node, self._keys) if node is not None else None
        if observed is None:
            return
        key = f"node/{observed.target}"
        if after is None:
            self._filter.forget(key, msgspec.structs.replace(observed, present=False))
        else:
            self._filter.publish_if_changed(key, observed)

    def publish_now(self, uid: str) -> None:
        """Publish a proxy's observation without throttling, because a target is waiting for it.

        The target needs the digest of the proxy's current manifest.
        """
        pod = self._pods.proxies.get(uid)
        if pod is not None:
            self._publish(pod, urgent=True)

    def set_unsent_manifest(self, uid: str, unsent: UnsentManifest | None) -> None:
        """Publish that a proxy's target has not received the manifest, or clear that report."""
        previous = self._unsent.pop(uid, None)
        if unsent is not None:
            self._unsent[uid] = unsent
        if unsent != previous:
            self._republish(uid)

    def set_withdrawal_blocked(self, uid: str, *, is_blocked: bool) -> None:
        """Start or stop reporting whether a proxy's Job would replace the proxy."""
        if is_blocked != (uid in self._blocked):
            self._blocked ^= {uid}
            self._republish(uid)

    def on_autoscaler_answer(self, uid: str) -> None:
        """Publish a proxy again, after an autoscaler accepted or refused the pod."""
        self._republish(uid)

    def _hold_for_consent(self, pod: Pod) -> None:
        # Only the first list of pods needs no confirmation, because the labels were just listed.
        if self._consent is not None and self._pods.synced.is_set() and _is_pending(pod):
            account = pod.spec.service_account_name or DEFAULT_ACCOUNT
            self._consent.hold(pod.metadata.uid, pod.metadata.namespace, account)

    def _must_stay(self, proxy: ProxyObserved) -> bool:
        """Return whether the pod can run only as a local pod.

        Such a pod is not held back for missing objects. It waits for them on its node, like any
        other pod.
        """
        return proxy.may_stay and proxy.pinned_to == self._pods.home

    def _build_observation(self, pod: Pod) -> ProxyObserved:
        observed = observe_proxy(pod, self._keys, self._labels, is_target=self.is_target)
        is_blocked = observed.uid in self._blocked
        if is_blocked and observed.group is None:
            # The tracker reads only the Jobs of group members, so pass the pod as a group of one.
            self.owners.complete_group(pod, Group(name=observed.name, size=1))
        elif (group := self.owners.complete_group(pod, observed.group)) is not observed.group:
            observed = msgspec.structs.replace(observed, group=group)
        if is_blocked and self.owners.is_replaceable(observed.uid):
            observed = msgspec.structs.replace(observed, is_replaceable=True)
        if unsent := self._unsent.get(observed.uid):
            observed = msgspec.structs.replace(observed, unsent=unsent)
        if wants_target_identity(pod, self._keys):
            observed = msgspec.structs.replace(observed, uses_target_identity=True)
        # A member of a declared group is held until it is placed, so it could not use a node that
        # the autoscaler added for it. Waiting for that node would only keep it from being placed.
        may_bind = observed.ungated and (observed.group is None or observed.group.inferred)
        if may_bind and not observed.local_node and self.is_awaiting_node(observed.uid):
            observed = msgspec.structs.replace(observed, awaits_node=True)
        if observed.problem or not (defaults := self.defaults(pod)):
            return observed
        preferred = combine_preferences(observed.constraints, defaults, self._labels)
        constraints = msgspec.structs.replace(observed.constraints, preferred=preferred)
        return msgspec.structs.replace(observed, constraints=constraints)

    def _select_dependencies(self, pod: Pod, observed: ProxyObserved) -> tuple[Dependency, ...]:
        """Return the objects that a proxy references and whose existence must be checked.

        Most dependencies matter only until the pod is placed. ResourceClaimTemplates always matter,
        because they determine its device requests. If the agent cannot count devices, the templates
        are not resolved, which keeps the pod in its source.
        """
        is_pending, counts_devices = _is_pending(pod), self._pods.devices is not None
        return tuple(
            dependency
            for dependency in observed.dependencies
            if (counts_devices if dependency.kind == CLAIM_TEMPLATE else is_pending)
        )

    def _mark_if_overdue(self, observed: ProxyObserved) -> ProxyObserved:
        """Mark an observation as overdue, or schedule another observation for that time."""
        left_s = MISSING_OBJECT_S - measure_age_s(observed.created, self._clock.now())
        if left_s <= 0:
            return msgspec.structs.replace(observed, is_overdue=True)
        # Round up, because a tiny delay would not advance the clock.
        self.overdue.add_after(observed.uid, math.ceil(left_s))
        return observed

    async def _publish_overdue(self, uid: str) -> None:
        self._republish(uid)

    def _republish(self, uid: str) -> None:
        pod = self._pods.proxies.get(uid)
        if pod is not None:
            self._publish(pod)

    def _republish_member(self, uid: str) -> None:
        if (pod := self._pods.get(uid)) is not None:
            self._publish(pod, even_if_local=True)

    def _publish(self, pod: Pod, *, urgent: bool = False, even_if_local: bool = False) -> None:
        uid, name = pod.metadata.uid, get_pod_key(pod)
        # An elected pod that is not a proxy runs locally.
        is_local = uid not in self._pods.proxies
        # After the first report of a local pod, the scheduler needs an update only when the pod's
        # deadline or workload changes, or the pod ends.
        is_relevant = even_if_local or get_phase(pod).ended
        if is_local and self._filter.was_published(uid) and not is_relevant:
            return
        if not is_local and self._consent and self._consent.is_held(uid, pod.metadata.namespace):
            return
        observed = self._build_observation(pod)
        if is_local or observed.ended or self._must_stay(observed):
            self.missing.forget(uid)
        else:
            needed = self._select_dependencies(pod, observed)
            missing = self.missing.get_missing(uid, pod.metadata.namespace, needed)
            if missing is None:
                # The referenced objects are still being looked up. `self.missing` publishes the
                # proxy again when the lookups are done.
                return
            if _is_pending(pod):
                observed = msgspec.structs.replace(observed, missing=missing)
            if templates := self.missing.get_resource_claim_templates(uid):
                observed = add_device_claim_requests(observed, templates)
            if executors := self.missing.get_spark_executors(uid):
                observed = add_spark_executors(observed, executors)
        if can_become_overdue(observed) and not is_local and _is_pending(pod):
            observed = self._mark_if_overdue(observed)
        stable = msgspec.structs.replace(observed, digest="")
        if self._filter.publish_if_changed(uid, observed, stable, urgent=urgent):
            _logger.debug("proxy %s: published", name, extra=get_proxy_log_fields(pod))
        deleted = None if is_local else observe_proxy_deletion(pod)
        if deleted is not None and self._filter.publish_if_changed(
            _make_deletion_key(uid), deleted
        ):
            _logger.debug("proxy %s: published its deletion", name, extra=get_proxy_log_fields(pod))


def _make_deletion_key(uid: str) -> str:
    return f"{uid}/deletion"


def _is_pending(pod: Pod) -> bool:
    """Return whether the proxy is unbound and can still be placed."""
    ended = get_phase(pod).ended
    return not (pod.spec.node_name or ended or pod.metadata.deletion_timestamp)


def _affects_local_pod(before: Pod, after: Pod) -> bool:
    """Return whether an update changes a pod's deadline, or the owner that would replace it."""
    return (
        before.spec.active_deadline_seconds != after.spec.active_deadline_seconds
        or before.metadata.owner_references != after.metadata.owner_references
    )


def _may_differ(before: Pod, after: Pod) -> bool:
    """Return whether a pod update can change the observation of the proxy.

    This avoids parsing the manifest, which is expensive, after each of feedback's status updates.
    """
    old, new = before.metadata, after.metadata
    return (
        before.spec != after.spec
        # The generation also covers fields that `spec` omits, such as `resizePolicy`.
        or old.generation != new.generation
        or old.owner_references != new.owner_references
        or before.status.phase != after.status.phase
        or (bool(after.spec.readiness_gates) and before.status != after.status)
        or (old.annotations, old.labels) != (new.annotations, new.labels)
        or (old.deletion_timestamp, old.deletion_grace_period_seconds)
        != (new.deletion_timestamp, new.deletion_grace_period_seconds)
    )
