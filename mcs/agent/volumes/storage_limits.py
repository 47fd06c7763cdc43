"""Enforces the StorageClasses and the total size that a target's TenancyPolicy allows a source."""

from __future__ import annotations

import asyncio
from collections import defaultdict
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from mcs.agent.context import AgentContext
from mcs.errors import Forbidden
from mcs.events.volumes import choose_storage_class
from mcs.kubernetes.volumes.kinds import VOLUME_CLAIMS
from mcs.kubernetes.volumes.sizes import format_size, get_requested_size


class StorageLimitGuard:
    """The check that precedes the creation or the expansion of a guest claim."""

    def __init__(self, context: AgentContext) -> None:
        self._context = context
        self._locks: defaultdict[str, asyncio.Lock] = defaultdict(asyncio.Lock)

    @asynccontextmanager
    async def admit(self, source: str, storage_class: str, added: int) -> AsyncIterator[str]:
        """Check that a source may request `added` more bytes, and yield the StorageClass to use.

        Write the guest claim inside the block, so that the next check counts the new size.

        Raises:
            Forbidden: The TenancyPolicy does not allow the class or the size.
        """
        context = self._context
        rule = (await context.objects.tenancy.fetch_rule(source)).reported
        policy = f"the TenancyPolicy of {context.name}"
        chosen = choose_storage_class(storage_class, rule.storage_classes, context.storage.classes)
        if chosen is None or rule.problem:
            missing = f"no StorageClass {storage_class}".rstrip()
            raise Forbidden(f"{policy} offers {missing} to {source}")
        async with self._locks[source]:
            if rule.storage_limit is not None:
                total = added + await self._sum_requests(source)
                if total > rule.storage_limit:
                    raise Forbidden(
                        f"exceeded quota: the claims of {source} would request "
                        f"{format_size(total)}, but {policy} allows "
                        f"{format_size(rule.storage_limit)}"
                    )
            yield chosen

    async def _sum_requests(self, source: str) -> int:
        keys = self._context.keys
        selector = f"{keys.source_label}={source},{keys.guest_state_label}"
        guests = await self._context.cluster.list(VOLUME_CLAIMS, labels=selector)
        return sum(map(get_requested_size, guests.items))
