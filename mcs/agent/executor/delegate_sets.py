"""Maintenance of DelegateSets, which hold the expected number of delegates of each workload.

Kubernetes recomputes a PodDisruptionBudget only when a pod changes. The replica count is therefore
written before a delegate is created and before it is deleted.

If another client deletes a delegate, its workload still wants that pod, so the count stays until a
replacement has had time to arrive. If none arrives, the count is lowered and an annotation of
another delegate is updated ("touched") to trigger the recomputation.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
import math
from typing import Final, NamedTuple

from mcs.agent.context import AgentContext
from mcs.errors import (
    AlreadyExists,
    Busy,
    ClusterError,
    Conflict,
    Forbidden,
    Invalid,
    NotFound,
    Unreachable,
)
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import Metadata, Namespace
from mcs.kubernetes.pod_phase import get_phase
from mcs.kubernetes.pods.delegate_sets import (
    DelegateSet,
    SourceWorkload,
    build_delegate_owner_references,
    build_delegate_set,
    delegate_set_has_replica_count,
    find_delegate_set_name,
    find_workload,
    get_delegate_set_kind,
    make_delegate_set_name,
)
from mcs.projections.placement import Placement
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.pod_writes import patch_pod
from mcs.runtime.retry import retry
from mcs.runtime.workqueue import WorkQueue

# After a delegate is evicted, its DelegateSet keeps the old replica count for this long. A
# replacement delegate usually arrives within that time.
REPLACEMENT_WAIT_S: Final = 10.0
# A DelegateSet without delegates is kept for this long before it is deleted. A create request from
# a previous agent might still be in flight, for a pod that this DelegateSet owns.
UNUSED_RETENTION_S: Final = 65.0
# The first retry delay if the DelegateSets cannot be listed at startup.
RETRY_S: Final = 1.0
# How long Kubernetes controllers can take to notice a new CRD. They run discovery every 30 seconds.
CRD_DISCOVERY_S: Final = 35.0
# These errors mean that the CRD or the RBAC permission is missing.
_UNUSABLE_ERRORS: Final = (NotFound, Forbidden, Invalid)

_logger = logging.getLogger(__name__)


class DelegateSetKey(NamedTuple):
    """The namespace and name of a DelegateSet."""

    namespace: str
    name: str


class _Members:
    """The delegates that belong to one DelegateSet, and the last known state of that resource.

    All times are monotonic.

    Attributes:
        lock: Serializes the writes to the object.
        wanted: Whether each placement counts as a replica. False while its delegate is ending.
        written: The object as this process last read or wrote it.
        lower_s: The replica count must not be lowered before this time.
        unused_s: When a delegate last left the set.
        touch_s: When to touch a delegate even if the count is unchanged, or 0 for never.
    """

    def __init__(self, now_s: float) -> None:
        self.lock = asyncio.Lock()
        self.wanted: dict[str, bool] = {}
        self.written: DelegateSet | None = None
        self.lower_s = 0.0
        self.unused_s = now_s
        self.touch_s = 0.0


class DelegateSetController:
    """A controller that maintains DelegateSets and provides the owner references of delegates.

    Create it before the pod informer starts, so that it misses no event.
    """

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._clock = context.clock
        self._keys = context.keys
        self._kind = get_delegate_set_kind(context.keys)
        self._pods = context.pods
        self._sets: dict[DelegateSetKey, _Members] = {}
        # The DelegateSet of each placement.
        self._set_keys: dict[str, DelegateSetKey] = {}
        # Kubernetes' disruption controller needs some time to discover a new CRD. The DelegateSet
        # CRD counts as new until this monotonic time. For a DelegateSet that is created earlier,
        # the agent later annotates one delegate, which makes the controller recompute the
        # PodDisruptionBudgets.
        self._new_until_s = 0.0
        self._warned = False
        self._queue = WorkQueue(
            self._reconcile,
            context.clock,
            name="delegate sets",
            workers=4,
            describe=lambda key: (f"DelegateSet {key.namespace}/{key.name}", {}),
        )
        context.pods.add_event_handler(self._on_pod)

    async def run(self) -> None:
        """Correct replica counts and delete unused DelegateSets until cancelled."""
        try:
            listed = await retry(
                lambda: self._cluster.list(self._kind),
                self._clock,
                on=(Unreachable, Busy),
                what="cannot list DelegateSets",
                wait_s=RETRY_S,
                max_wait_s=60.0,
            )
        except ClusterError as error:
            self._warn_unusable(error)
        else:
            if not listed.items:
                self._new_until_s = self._clock.monotonic() + CRD_DISCOVERY_S
            for item in listed.items:
                key = DelegateSetKey(item.metadata.namespace, item.metadata.name)
                self._get_members(key)
                self._queue.add(key)
        await self._queue.run()

    async def add_delegate(
        self, placement: Placement, pod: Metadata, namespace: Namespace
    ) -> list[Json]:
        """Add a new delegate to its DelegateSet, and return the delegate's owner references.

        Call this method before creating the delegate.

        Disruption budgets expect the delegate as soon as this method returns.

        Args:
            placement: The placement of the delegate.
            pod: The metadata of the delegate manifest, which identifies its workload.
            namespace: The namespace of the delegate, which is one of its owners.

        Raises:
            ClusterError: The DelegateSet cannot be written. A retry may succeed.
        """
        parent = find_workload(pod)
        if not parent.may_have_scale_subresource:
            return build_delegate_owner_references(namespace, None, self._kind)
        key = DelegateSetKey(placement.namespace, make_delegate_set_name(placement.source, parent))
        members = self._get_members(key)
        members.wanted[placement.id] = True
        self._set_keys[placement.id] = key
        try:
            await self._write(key, members, (placement.source, parent))
        except _UNUSABLE_ERRORS as error:
            self._warn_unusable(error)
            self.forget(placement.id)
            return build_delegate_owner_references(namespace, None, self._kind)
        return build_delegate_owner_references(namespace, members.written, self._kind)

    async def exclude_from_replica_count(self, placement: str) -> None:
        """Lower the replica count for a delegate that is about to be deleted."""
        key = self._set_keys.get(placement)
        if key is None or not self._sets[key].wanted[placement]:
            return
        self._sets[key].wanted[placement] = False
        try:
            await self._write(key, self._sets[key])
        except ClusterError:
            # A failure to lower the replica count must not block the pod's deletion, so retry the
            # update in the background.
            self._queue.add(key)

    def restore_to_replica_count(self, placement: str) -> None:
        """Restore the replica count for a delegate whose deletion did not happen."""
        if key := self._set_keys.get(placement):
            self._sets[key].wanted[placement] = True
            self._queue.add(key)

    def forget(self, placement: str) -> None:
        """Stop counting a placement in its DelegateSet, because its delegate does not exist."""
        if key := self._set_keys.pop(placement, None):
            members = self._sets[key]
            del members.wanted[placement]
            members.unused_s = self._clock.monotonic()
            self._queue.add(key)

    def _get_members(self, key: DelegateSetKey) -> _Members:
        return self._sets.setdefault(key, _Members(self._clock.monotonic()))

    def _on_pod(self, event: PodEvent) -> None:
        if event.owner is None:
            return
        placement, pod = event.owner.placement, event.pod
        name = find_delegate_set_name(pod, self._kind)
        if event.after is None or not name:
            self.forget(placement)
            return
        key = DelegateSetKey(pod.metadata.namespace, name)
        members = self._get_members(key)
        wanted = pod.metadata.deletion_timestamp is None and not get_phase(pod).ended
        if self._set_keys.get(placement) != key:
            self.forget(placement)
            self._set_keys[placement] = key
            members.wanted[placement] = wanted
            self._queue.add(key)
        elif members.wanted[placement] and not wanted:
            members.wanted[placement] = False
            # The delegate was evicted or ended by itself, so its workload will probably replace it.
            # Keep the replica count for now.
            members.lower_s = self._clock.monotonic() + REPLACEMENT_WAIT_S
            self._queue.add(key)

    async def _reconcile(self, key: DelegateSetKey) -> float | None:
        members = self._sets.get(key)
        if members is None:
            return None
        if not members.wanted:
            return await self._delete_if_unused(key, members)
        changed = await self._write(key, members)
        now_s = self._clock.monotonic()
        if changed or 0 < members.touch_s <= now_s:
            members.touch_s = 0.0
            await self._touch(members)
        later = [due_s - now_s for due_s in (members.lower_s, members.touch_s) if due_s > now_s]
        return min(later, default=None)

    async def _write(
        self, key: DelegateSetKey, members: _Members, new: tuple[str, SourceWorkload] | None = None
    ) -> bool:
        """Write the replica count of a DelegateSet, and return whether an existing one changed.

        If `new` gives a source and a workload, a missing object is created for them.
        """
        async with members.lock:
            if members.written is None:
                members.written = await self._create_or_get(key, members, new)
            delegate_set = members.written
            if (
                delegate_set is None
                or (replicas := self._count_replicas(key, members)) == delegate_set.spec.replicas
            ):
                return False
            patch = {"metadata": {"uid": delegate_set.metadata.uid}, "spec": {"replicas": replicas}}
            try:
                members.written = await self._cluster.patch(
                    self._kind, key.name, patch, namespace=key.namespace
                )
            except NotFound as error:
                members.written = None
                # The DelegateSet was deleted, but callers would interpret NotFound as a missing
                # CRD. Raise Conflict instead, which makes them retry.
                raise Conflict(f"DelegateSet {key.name} was deleted: {error.message}") from error
            return True

    async def _create_or_get(
        self, key: DelegateSetKey, members: _Members, new: tuple[str, SourceWorkload] | None
    ) -> DelegateSet | None:
        if new is not None:
            created = build_delegate_set(
                self._kind, key.name, *new, self._count_replicas(key, members)
            )
            try:
                delegate_set = await self._cluster.create(
                    self._kind, created, namespace=key.namespace
                )
            except AlreadyExists:
                pass
            else:
                now_s = self._clock.monotonic()
                if now_s < self._new_until_s:
                    members.touch_s = now_s + CRD_DISCOVERY_S
                    self._queue.add(key)
                return delegate_set
        try:
            return await self._cluster.get(self._kind, key.name, namespace=key.namespace)
        except NotFound:
            return None

    def _count_replicas(self, key: DelegateSetKey, members: _Members) -> int:
        if not delegate_set_has_replica_count(key.name):
            return 0
        wanted = sum(members.wanted.values())
        if members.written is not None and self._clock.monotonic() < members.lower_s:
            return max(wanted, members.written.spec.replicas)
        return wanted

    async def _touch(self, members: _Members) -> None:
        """Annotate one delegate to make Kubernetes recompute the pod's PodDisruptionBudgets."""
        assert members.written is not None, "the replica count was written before"
        number = str(members.written.spec.replicas)
        for placement in [id for id, wanted in members.wanted.items() if wanted]:
            if pod := self._pods.delegates.get(placement):
                patch = {
                    "uid": pod.metadata.uid,
                    "annotations": {self._keys.replicas_annotation: number},
                }
                await patch_pod(self._cluster, pod, {"metadata": patch})
                return

    async def _delete_if_unused(self, key: DelegateSetKey, members: _Members) -> float | None:
        """Delete a DelegateSet once it has been empty for `UNUSED_RETENTION_S`."""
        left_s = members.unused_s + UNUSED_RETENTION_S - self._clock.monotonic()
        if left_s > 0:
            return left_s
        async with members.lock:
            if members.wanted:
                return 0.0
            with contextlib.suppress(NotFound):
                await self._cluster.delete(self._kind, key.name, namespace=key.namespace)
            members.written = None
        # A delegate might have been added to the DelegateSet during the delete request. In that
        # case, reconcile again immediately to recreate the DelegateSet.
        if members.wanted:
            return 0.0
        del self._sets[key]
        return None

    def _warn_unusable(self, error: ClusterError) -> None:
        # The DelegateSet CRD might be missing, and an administrator can install it at any time.
        # Kubernetes controllers take a while to discover a new CRD. The agent cannot know when the
        # installation happens, so it treats the CRD as new indefinitely.
        self._new_until_s = math.inf
        if not self._warned:
            self._warned = True
            _logger.warning(
                "DelegateSets cannot be used (%s), so a PodDisruptionBudget with maxUnavailable "
                "or a percentage blocks all evictions of its delegates: "
                "run `mcs install` or `helm upgrade` again",
                error,
            )
