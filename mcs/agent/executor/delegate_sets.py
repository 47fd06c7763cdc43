"""Maintains the DelegateSets of a target: how many delegates each workload of a source should have
here.

Kubernetes computes a PodDisruptionBudget again only when a pod changes. So the number is written
before a delegate is created and before it is deleted. If something else deletes a delegate, its
workload still wants the pod: the number stays until the replacement may have come, and if none
came, another delegate is touched after the change.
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
from mcs.kubernetes.observations import phase_of
from mcs.kubernetes.pods.delegate_sets import (
    DelegateSet,
    Workload,
    delegate_sets,
    is_counted,
    manifest,
    owners,
    set_name,
    set_of,
    workload,
)
from mcs.projections.placement import Placement
from mcs.runtime.informers.pods import PodEvent
from mcs.runtime.pod_writes import patch_pod
from mcs.runtime.retry import retry
from mcs.runtime.workqueue import WorkQueue

REPLACED_S: Final = 10.0  # the replacement of an evicted delegate is mostly placed sooner
UNUSED_S: Final = 65.0  # an object is kept, as an earlier process may still create a delegate
RETRY_S: Final = 1.0  # after the first list failed
DISCOVERY_S: Final = 35.0  # Kubernetes' controllers notice a new kind every 30 s
_UNUSABLE: Final = (NotFound, Forbidden, Invalid)  # the definition or the permission is missing

_logger = logging.getLogger(__name__)


class SetKey(NamedTuple):
    """Namespace and name of a DelegateSet."""

    namespace: str
    name: str


class _Members:
    """The delegates of one DelegateSet, and the object as this process last saw it."""

    def __init__(self, now_s: float) -> None:
        self.lock = asyncio.Lock()  # of the object
        self.wanted: dict[str, bool] = {}  # placements; False: the delegate ends
        self.written: DelegateSet | None = None
        self.lower_s = 0.0  # the number is not lowered before
        self.unused_s = now_s  # when the last delegate went
        self.touch_s = 0.0  # when to touch a delegate in any case; 0: never


class DelegateSets:
    """Gives delegates their owners. Create it before ``pods`` runs, so that it misses no event."""

    def __init__(self, context: AgentContext) -> None:
        self._cluster = context.cluster
        self._clock = context.clock
        self._keys = context.keys
        self._kind = delegate_sets(context.keys)
        self._pods = context.pods
        self._sets: dict[SetKey, _Members] = {}
        self._joined: dict[str, SetKey] = {}  # by placement
        self._new_until_s = 0.0  # the definition may be new: its first objects are not found yet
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
        """Repair the numbers and collect unused objects, until cancelled."""
        try:
            found = await retry(
                lambda: self._cluster.list(self._kind),
                self._clock,
                on=(Unreachable, Busy),
                what="the list of DelegateSets",
                wait_s=RETRY_S,
                max_wait_s=60.0,
            )
        except ClusterError as error:
            self._warn(error)
        else:
            if not found.items:
                self._new_until_s = self._clock.monotonic() + DISCOVERY_S
            for item in found.items:
                key = SetKey(item.metadata.namespace, item.metadata.name)
                self._members(key)
                self._queue.add(key)
        await self._queue.run()

    async def join(self, placement: Placement, pod: Metadata, namespace: Namespace) -> list[Json]:
        """The owners of a delegate that is about to be created; ``pod``: the metadata that the
        decision states. Budgets expect the delegate from now on.

        Raises:
            ClusterError: a later try may succeed.
        """
        of = workload(pod)
        if not of.scales:
            return owners(namespace, None, self._kind)
        key = SetKey(placement.namespace, set_name(placement.source, of))
        members = self._members(key)
        members.wanted[placement.id] = True
        self._joined[placement.id] = key
        try:
            await self._write(key, members, (placement.source, of))
        except _UNUSABLE as error:
            self._warn(error)
            self.forget(placement.id)
            return owners(namespace, None, self._kind)
        return owners(namespace, members.written, self._kind)

    async def leave(self, placement: str) -> None:
        """Expect a delegate no longer, as it is about to be deleted."""
        key = self._joined.get(placement)
        if key is None or not self._sets[key].wanted[placement]:
            return
        self._sets[key].wanted[placement] = False
        try:
            await self._write(key, self._sets[key])
        except ClusterError:
            self._queue.add(key)  # the delegate is deleted in any case

    def stay(self, placement: str) -> None:
        """Expect a delegate again, as it was not deleted."""
        if key := self._joined.get(placement):
            self._sets[key].wanted[placement] = True
            self._queue.add(key)

    def forget(self, placement: str) -> None:
        """Drop a placement whose delegate does not exist."""
        if key := self._joined.pop(placement, None):
            members = self._sets[key]
            del members.wanted[placement]
            members.unused_s = self._clock.monotonic()
            self._queue.add(key)

    def _members(self, key: SetKey) -> _Members:
        return self._sets.setdefault(key, _Members(self._clock.monotonic()))

    def _on_pod(self, event: PodEvent) -> None:
        if event.owner is None:
            return
        placement, pod = event.owner.placement, event.pod
        name = set_of(pod, self._kind)
        if event.after is None or not name:
            self.forget(placement)
            return
        key = SetKey(pod.metadata.namespace, name)
        members = self._members(key)
        wanted = pod.metadata.deletion_timestamp is None and not phase_of(pod).ended
        if self._joined.get(placement) != key:
            self.forget(placement)
            self._joined[placement] = key
            members.wanted[placement] = wanted
            self._queue.add(key)
        elif members.wanted[placement] and not wanted:
            members.wanted[placement] = False
            members.lower_s = self._clock.monotonic() + REPLACED_S
            self._queue.add(key)

    async def _reconcile(self, key: SetKey) -> float | None:
        members = self._sets.get(key)
        if members is None:
            return None
        if not members.wanted:
            return await self._collect(key, members)
        changed = await self._write(key, members)
        now_s = self._clock.monotonic()
        if changed or 0 < members.touch_s <= now_s:
            members.touch_s = 0.0
            await self._touch(members)
        later = [each - now_s for each in (members.lower_s, members.touch_s) if each > now_s]
        return min(later, default=None)

    async def _write(
        self, key: SetKey, members: _Members, new: tuple[str, Workload] | None = None
    ) -> bool:
        """Write the number; returns whether an existing object changed. ``new``: source and
        workload, to create the object if there is none.
        """
        async with members.lock:
            if members.written is None:
                members.written = await self._find(key, members, new)
            found = members.written
            if found is None or (replicas := self._replicas(key, members)) == found.spec.replicas:
                return False
            patch = {"metadata": {"uid": found.metadata.uid}, "spec": {"replicas": replicas}}
            try:
                members.written = await self._cluster.patch(
                    self._kind, key.name, patch, namespace=key.namespace
                )
            except NotFound as error:
                members.written = None
                raise Conflict(f"DelegateSet {key.name} was deleted: {error.message}") from error
            return True

    async def _find(
        self, key: SetKey, members: _Members, new: tuple[str, Workload] | None
    ) -> DelegateSet | None:
        if new is not None:
            created = manifest(self._kind, key.name, *new, self._replicas(key, members))
            try:
                found = await self._cluster.create(self._kind, created, namespace=key.namespace)
            except AlreadyExists:
                pass
            else:
                now_s = self._clock.monotonic()
                if now_s < self._new_until_s:
                    members.touch_s = now_s + DISCOVERY_S
                    self._queue.add(key)
                return found
        try:
            return await self._cluster.get(self._kind, key.name, namespace=key.namespace)
        except NotFound:
            return None

    def _replicas(self, key: SetKey, members: _Members) -> int:
        if not is_counted(key.name):
            return 0
        wanted = sum(members.wanted.values())
        if members.written is not None and self._clock.monotonic() < members.lower_s:
            return max(wanted, members.written.spec.replicas)
        return wanted

    async def _touch(self, members: _Members) -> None:
        """Change a delegate, so that Kubernetes computes the budgets that select it."""
        assert members.written is not None, "the number was written"
        number = str(members.written.spec.replicas)
        for placement in [id for id, wanted in members.wanted.items() if wanted]:
            if pod := self._pods.delegates.get(placement):
                patch = {"uid": pod.metadata.uid, "annotations": {self._keys.replicas: number}}
                await patch_pod(self._cluster, pod, {"metadata": patch})
                return

    async def _collect(self, key: SetKey, members: _Members) -> float | None:
        """Delete an object that has had no delegate for some time."""
        left_s = members.unused_s + UNUSED_S - self._clock.monotonic()
        if left_s > 0:
            return left_s
        async with members.lock:
            if members.wanted:
                return 0.0
            with contextlib.suppress(NotFound):
                await self._cluster.delete(self._kind, key.name, namespace=key.namespace)
            members.written = None
        if members.wanted:
            return 0.0
        del self._sets[key]
        return None

    def _warn(self, error: ClusterError) -> None:
        self._new_until_s = math.inf  # the definition may come at any time
        if not self._warned:
            self._warned = True
            _logger.warning(
                "DelegateSets cannot be used, so PodDisruptionBudgets with maxUnavailable or a "
                "percentage that select delegates permit no eviction here: apply the output of "
                "`mcs manifests agent` again (%s)",
                error,
            )
