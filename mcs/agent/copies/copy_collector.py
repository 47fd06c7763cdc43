"""Finds copies of ConfigMaps and Secrets that nothing uses any more, by mark and sweep.

A copy is deleted when two passes found no user. The next pass looks only into namespaces where a
copy has lost its last user; now and then, one looks into all, for what earlier processes left.
"""

from __future__ import annotations

import itertools
import logging
from collections.abc import Callable
from typing import Final

from mcs.agent.context import AgentContext
from mcs.agent.copies.copy_table import CopyKey, CopyTable
from mcs.agent.copies.copy_writer import CopyWriter
from mcs.errors import ClusterError
from mcs.kubernetes.objects.copies import KINDS

EVERY_S: Final = 10.0  # between two passes
EVERYWHERE: Final = 30  # every so many passes, all namespaces

_logger = logging.getLogger(__name__)


class CopyCollector:
    """Calls ``found`` with each source that has unused copies; then call ``delete_unused``."""

    def __init__(
        self,
        context: AgentContext,
        writer: CopyWriter,
        table: CopyTable,
        found: Callable[[str], None],
    ) -> None:
        self._writer = writer
        self._table = table
        self._namespaces = context.namespaces
        self._clock = context.clock
        self._found = found
        self._failures: dict[str, str] = {}  # the last error in each namespace, logged once
        self._unused: dict[str, dict[CopyKey, str]] = {}  # uids of copies to delete, by source

    async def run(self) -> None:
        """Look for unused copies, until cancelled."""
        before: dict[CopyKey, str] = {}
        for number in itertools.count():
            await self._clock.sleep(EVERY_S)
            left, self._table.left = self._table.left, set()
            places = left if number % EVERYWHERE else self._namespaces.enabled()
            unused = {
                key: uid
                for namespace in sorted(places)
                for key, uid in (await self._uids(namespace)).items()
                if not self._table.is_used(key)
            }
            for key, uid in unused.items():
                if before.get(key) == uid:
                    self._unused.setdefault(key.source, {})[key] = uid
                    self._found(key.source)
                else:
                    self._table.left.add(key.namespace)
            before = unused

    async def delete_unused(self, source: str) -> None:
        """Delete the copies found, unless they are used again. No other write of copies of this
        source may run meanwhile: a delegate could start that counts on them.
        """
        for key, uid in self._unused.pop(source, {}).items():
            if self._table.is_used(key):
                continue
            try:
                await self._writer.delete(key, uid)
            except ClusterError as error:
                _logger.info("an unused copy is not deleted yet: %s", error)
                self._table.left.add(key.namespace)

    async def _uids(self, namespace: str) -> dict[CopyKey, str]:
        """The uids of all copies in a namespace."""
        found: dict[CopyKey, str] = {}
        try:
            for kind in KINDS:
                copies = await self._writer.list(namespace, kind)
                found |= {key: metadata.uid for key, metadata in copies.items()}
        except ClusterError as error:
            if self._failures.get(namespace) != str(error):
                _logger.warning("unused copies in %s are not deleted yet: %s", namespace, error)
            self._failures[namespace] = str(error)
            self._table.left.add(namespace)
        else:
            self._failures.pop(namespace, None)
        return found
