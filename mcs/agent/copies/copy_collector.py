"""Garbage collection of unused ConfigMap and Secret copies, by mark and sweep.

A copy is deleted after two consecutive passes have found it unused. Most passes check only the
namespaces in which a copy has lost its last user. An occasional full pass checks all namespaces, to
find copies that earlier agent processes left behind.
"""

from __future__ import annotations

import itertools
import logging
from collections.abc import Callable
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.copies.copy_table import CopyKey, CopyUsageTable
from mcs.agent.copies.copy_writer import CopyWriter
from mcs.errors import ClusterError
from mcs.kubernetes.objects.copies import COPY_KINDS_BY_NAME

# The interval between two garbage collection passes.
PASS_INTERVAL_S: Final = 10.0
# Every Nth garbage collection pass checks all namespaces, starting with the first pass.
FULL_PASS_EVERY: Final = 30

_logger = logging.getLogger(__name__)


class CopyGarbageCollector:
    """A garbage collector for copies that no delegate uses.

    `run` only finds the copies. It calls `on_unused` with the name of their source, and the worker
    of that source then calls `delete_unused`.
    """

    def __init__(
        self,
        context: AgentContext,
        writer: CopyWriter,
        table: CopyUsageTable,
        on_unused: Callable[[str], None],
    ) -> None:
        self._writer = writer
        self._table = table
        self._namespaces = context.namespaces
        self._clock = context.clock
        self._on_unused = on_unused
        # The last error in each namespace, so that a repeated error is logged only once.
        self._failures: dict[str, str] = {}
        # For each source, this maps the keys of the unused copies that should be deleted to their
        # uids.
        self._unused: dict[str, dict[CopyKey, str]] = {}

    async def run(self) -> None:
        """Search for unused copies periodically until cancelled."""
        previously_unused: dict[CopyKey, str] = {}
        for number in itertools.count():
            await self._clock.sleep(PASS_INTERVAL_S)
            pending, self._table.namespaces_to_collect = self._table.namespaces_to_collect, set()
            namespaces = (
                pending if number % FULL_PASS_EVERY else self._namespaces.list_accepting_delegates()
            )
            unused = {
                key: uid
                for namespace in sorted(namespaces)
                if not self._namespaces.is_disabled(namespace)
                for key, uid in (await self._list_uids(namespace)).items()
                if not self._table.is_used(key)
            }
            for key, uid in unused.items():
                # Delete a copy only if the previous garbage collection pass also found it unused.
                # Compare the uids, so that a copy that was recreated in between is not deleted yet.
                if previously_unused.get(key) == uid:
                    self._unused.setdefault(key.source, {})[key] = uid
                    self._on_unused(key.source)
                else:
                    # Check this namespace again in the next pass.
                    self._table.namespaces_to_collect.add(key.namespace)
            previously_unused = unused

    async def delete_unused_copies(self, source: str) -> None:
        """Delete the copies that were found unused for one source, unless they are in use again.

        The caller must ensure that no other write to this source's copies runs concurrently.
        Otherwise a delegate could start with a copy that is just being deleted.
        """
        for key, uid in self._unused.pop(source, {}).items():
            if self._table.is_used(key):
                continue
            try:
                await self._writer.delete(key, uid)
            except ClusterError as error:
                _logger.info("cannot delete an unused copy, will retry: %s", error)
                self._table.namespaces_to_collect.add(key.namespace)

    async def _list_uids(self, namespace: str) -> dict[CopyKey, str]:
        """Return the uids of all copies in a namespace."""
        uids: dict[CopyKey, str] = {}
        try:
            for kind in COPY_KINDS_BY_NAME:
                copies = await self._writer.list(namespace, kind)
                uids |= {
                    key: metadata.uid
                    for key, metadata in copies.items()
                    if not metadata.deletion_timestamp
                }
        except ClusterError as error:
            if self._failures.get(namespace) != str(error):
                _logger.warning(
                    "cannot search namespace %s for unused copies: %s", namespace, error
                )
            self._failures[namespace] = str(error)
            self._table.namespaces_to_collect.add(namespace)
        else:
            self._failures.pop(namespace, None)
        return uids
