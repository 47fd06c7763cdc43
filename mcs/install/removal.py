"""Deletes objects, and waits until they are gone."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final

from mcs.errors import NotFound
from mcs.install.sites import InstallationSite
from mcs.install.waiting import DEFAULT_TIMEOUT_S, InstallProgress, poll_until_ready
from mcs.kubernetes.kinds import Kind, Object

_MAX_LISTED: Final = 3


async def delete_and_wait(
    site: InstallationSite,
    kind: Kind[Any],
    objects: Iterable[Object],
    progress: InstallProgress,
    *,
    grace_s: int | None = None,
    limit_s: float = DEFAULT_TIMEOUT_S,
) -> None:
    """Delete objects of one kind and wait until they are gone, ignoring missing objects.

    Raises:
        NotReady: An object still exists after `limit_s` seconds, for example because of another
            controller's finalizer.
        ClusterError: The API server rejected a request.
    """
    keys = [(each.metadata.namespace, each.metadata.name) for each in objects]

    async def remove(namespace: str, name: str) -> None:
        with suppress(NotFound):
            await site.api.delete(kind, name, namespace=namespace, grace_s=grace_s)

    async def exists(namespace: str, name: str) -> bool:
        try:
            await site.api.get(kind, name, namespace=namespace)
        except NotFound:
            return False
        return True

    async def poll() -> str:
        existing = await asyncio.gather(*(exists(*key) for key in keys))
        remaining = [
            "/".join(filter(None, key))
            for key, is_present in zip(keys, existing, strict=True)
            if is_present
        ]
        more = f" and {len(remaining) - _MAX_LISTED} more" if len(remaining) > _MAX_LISTED else ""
        return (
            f"deleting {kind.plural} {', '.join(remaining[:_MAX_LISTED])}{more}"
            if remaining
            else ""
        )

    await asyncio.gather(*(remove(*key) for key in keys))
    await poll_until_ready(progress, site.name, poll, limit_s)
