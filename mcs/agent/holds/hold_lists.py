"""Keeps a hold list on each Namespace with many held pods, so that its Bindings stay cheap.

The hold labels are the source of truth, and a list only repeats them. Two rules ensure that a
complete list never lacks a hold on which a delegate relies:

- Each write has the resourceVersion of the Namespace as a precondition, and its entries are
  computed after that version was read. At most one outdated write can thus still succeed.
- A list becomes partial before it becomes complete, and again before it is removed. A single
  outdated write thus cannot go from no list to a complete list. A Binding also cannot slip between
  the two admission policies, which read the Namespace one after the other.
"""

from __future__ import annotations

import asyncio
import logging
import math
from dataclasses import dataclass
from typing import Final

from mcs.errors import Conflict, Forbidden, Invalid, NotFound
from mcs.kubernetes.hold_list import (
    HoldList,
    HoldListStage,
    build_hold_list_patch,
    format_hold_entry,
    parse_hold_list,
)
from mcs.kubernetes.kinds import NAMESPACES, PODS, Metadata, Namespace, Pod
from mcs.names import NAMESPACE_ENABLED, NAMESPACE_LABEL, Keys
from mcs.ports import Clock, Cluster
from mcs.runtime.informers.informer import Informer
from mcs.runtime.informers.namespaces import NamespaceInformer
from mcs.runtime.workqueue import WorkQueue

# A namespace with at most this many held pods gets no list, because its Bindings are still fast.
FEW_PODS: Final = 10
# Kubernetes allows 256 KiB for all annotations of an object. The rest is left to other clients.
MAX_ANNOTATION_BYTES: Final = 240 * 1024
# Many controllers watch Namespaces, so all changes in this interval are batched into one write.
WRITE_INTERVAL_S: Final = 1.0
# An empty list stays this long, because network plugins react to each change of a Namespace label.
KEEP_EMPTY_S: Final = 600.0
# A refusal can be temporary, and an outdated list delays pods, so the retry must come soon.
REFUSED_RETRY_S: Final = 5.0
# If the API server refuses to create a hold list, no pod is blocked, so the retry can wait longer.
REFUSED_CREATION_RETRY_S: Final = 60.0

_logger = logging.getLogger(__name__)


@dataclass
class _ListRecord:
    """The last list that was read from or written to a Namespace. The times are monotonic."""

    stored: HoldList
    next_write_s: float = -math.inf
    empty_since_s: float = math.inf
    is_too_long: bool = False


class HoldListController:
    """The controller that copies the hold labels of pods to the hold list of their Namespace."""

    def __init__(self, cluster: Cluster, clock: Clock, keys: Keys) -> None:
        self._cluster, self._clock, self._keys = cluster, clock, keys
        self._records: dict[str, _ListRecord] = {}
        self._namespaces = NamespaceInformer(cluster, clock, self._on_namespace)
        # A plain pod with a copied label is not held, but slows down Bindings as a held pod does. A
        # separate informer is needed, because the shared informer drops the labels of plain pods.
        self._pods: Informer[Pod, tuple[str, str]] = Informer(
            *(cluster, PODS, clock),
            keep=lambda pod: (pod.metadata.namespace, format_hold_entry(pod.metadata, keys)),
            on_change=self._on_pod,
            labels=keys.hold_label,
        )
        self._queue = WorkQueue(
            self._reconcile,
            clock,
            name="hold lists",
            workers=4,
            describe=lambda name: (f"hold list of namespace {name}", {}),
        )

    async def run(self) -> None:
        """Maintain the lists until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._namespaces.run())
            tasks.create_task(self._pods.run())
            await self._pods.synced.wait()
            await self._queue.run()

    async def is_hold_durable(self, pod: Pod) -> bool:
        """Return whether the current list, if any, and all later lists contain a pod's hold.

        Raises:
            ClusterError: The Namespace could not be read.
        """
        name, entry = pod.metadata.namespace, format_hold_entry(pod.metadata, self._keys)
        if name not in self._records:
            await self._read(name)
        stored = self._records[name].stored
        is_cached = self._pods.objects.get(name, {}).get(pod.metadata.name) == (name, entry)
        return is_cached and (not stored.stage or entry in stored.entries)

    def _on_pod(self, before: tuple[str, str] | None, after: tuple[str, str] | None) -> None:
        for name, _ in filter(None, (before, after)):
            record = self._records.get(name)
            if (record and record.stored.stage) or self._has_many_pods(name):
                self._queue.add(name)

    def _on_namespace(self, before: Namespace | None, after: Namespace | None) -> None:
        if before is not None and after is None:
            self._records.pop(before.metadata.name, None)
        for each in filter(None, (before, after)):
            name = each.metadata.name
            if self._has_many_pods(name) or any(parse_hold_list(each.metadata, self._keys)):
                self._queue.add(name)

    def _has_many_pods(self, name: str) -> bool:
        return len(self._pods.objects.get(name, ())) > FEW_PODS

    async def _read(self, name: str) -> tuple[Metadata, _ListRecord]:
        """Read a Namespace, and return it with its record, which is created if it is missing."""
        namespace = (await self._cluster.get(NAMESPACES, name)).metadata
        record = _ListRecord(parse_hold_list(namespace, self._keys))
        return namespace, self._records.setdefault(name, record)

    async def _reconcile(self, name: str) -> float | None:
        record = self._records.get(name)
        if record is not None and self._clock.monotonic() < record.next_write_s:
            return WRITE_INTERVAL_S / 4
        try:
            namespace, record = await self._read(name)
            record.stored = parse_hold_list(namespace, self._keys)
            wanted = self._plan_next_list(namespace, record)
            if wanted == record.stored:
                return KEEP_EMPTY_S if wanted.stage else None
            return await self._write(namespace, wanted, record)
        except NotFound:
            return None
        except Conflict:
            return WRITE_INTERVAL_S

    async def _write(self, namespace: Metadata, wanted: HoldList, record: _ListRecord) -> float:
        """Store a list, and return the seconds until the next write is allowed."""
        patch = build_hold_list_patch(namespace, wanted, self._keys)
        try:
            await self._cluster.patch(NAMESPACES, namespace.name, patch)
            record.stored, delay_s = wanted, WRITE_INTERVAL_S
        except (Forbidden, Invalid) as error:
            _logger.warning(
                "cannot update the list of held pods on namespace %s (%s): allow the agent to "
                "patch the Namespace. Until then, remove its label %s, if it has that label",
                *(namespace.name, error, self._keys.hold_list),
            )
            delay_s = REFUSED_RETRY_S if record.stored.stage else REFUSED_CREATION_RETRY_S
        record.next_write_s = self._clock.monotonic() + delay_s
        return delay_s

    def _plan_next_list(self, namespace: Metadata, record: _ListRecord) -> HoldList:
        """Return the next list to write to a Namespace. A write never skips the stage `PARTIAL`."""
        pods, now_s = self._pods.objects.get(namespace.name, {}), self._clock.monotonic()
        entries = frozenset(entry for _, entry in pods.values() if entry)
        record.empty_since_s = math.inf if pods else min(record.empty_since_s, now_s)
        stage = record.stored.stage
        is_useful = now_s < record.empty_since_s + KEEP_EMPTY_S if stage else len(pods) > FEW_PODS
        is_enabled = (namespace.labels or {}).get(NAMESPACE_LABEL) == NAMESPACE_ENABLED
        if is_useful and is_enabled and self._check_length(namespace, entries, record):
            return HoldList(HoldListStage.COMPLETE if stage else HoldListStage.PARTIAL, entries)
        if stage == HoldListStage.COMPLETE:
            return HoldList(HoldListStage.PARTIAL, record.stored.entries)
        return HoldList()

    def _check_length(
        self, namespace: Metadata, entries: frozenset[str], record: _ListRecord
    ) -> bool:
        """Return whether a hold list fits within the size limit for a Namespace's annotations.

        Log a warning when the list first exceeds that limit.
        """
        annotations = {**(namespace.annotations or {}), self._keys.hold_list: " ".join(entries)}
        size = sum(len(key) + len(value.encode()) for key, value in annotations.items())
        was_too_long, record.is_too_long = record.is_too_long, size > MAX_ANNOTATION_BYTES
        if record.is_too_long and not was_too_long:
            _logger.warning(
                "namespace %s has too many held pods to list (%d), so its pods are bound slowly: "
                "spread the waiting pods over more namespaces",
                *(namespace.name, len(entries)),
            )
        return not record.is_too_long
