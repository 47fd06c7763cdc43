"""Deletes objects, and waits until they are gone."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from contextlib import suppress
from typing import Any, Final

from mcs.errors import NotFound
from mcs.install.sites import Site
from mcs.install.waiting import LIMIT_S, Steps, wait
from mcs.kubernetes.kinds import Kind, Object

_SHOWN: Final = 3


async def delete(
    site: Site,
    kind: Kind[Any],
    objects: Iterable[Object],
    steps: Steps,
    *,
    grace_s: int | None = None,
    limit_s: float = LIMIT_S,
) -> None:
    """Delete these objects of a kind; those that do not exist are left out.

    Raises:
        NotReady: one is still there after ``limit_s`` seconds, such as a pod with a finalizer of
            others.
        ClusterError: the API server refuses.
    """
    places = [(each.metadata.namespace, each.metadata.name) for each in objects]

    async def remove(namespace: str, name: str) -> None:
        with suppress(NotFound):
            await site.api.delete(kind, name, namespace=namespace, grace_s=grace_s)

    async def exists(namespace: str, name: str) -> bool:
        try:
            await site.api.get(kind, name, namespace=namespace)
        except NotFound:
            return False
        return True

    async def look() -> str:
        found = await asyncio.gather(*(exists(*place) for place in places))
        left = [
            "/".join(filter(None, place))
            for place, there in zip(places, found, strict=True)
            if there
        ]
        more = f" and {len(left) - _SHOWN} more" if len(left) > _SHOWN else ""
        return f"deleting {kind.plural} {', '.join(left[:_SHOWN])}{more}" if left else ""

    await asyncio.gather(*(remove(*place) for place in places))
    await wait(steps, site.name, look, limit_s)
