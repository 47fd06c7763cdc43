"""Uncached reads, which precede every step that gives access to data or deletes data."""

from __future__ import annotations

from typing import TypeVar

from mcs.errors import NotFound
from mcs.kubernetes.kinds import Kind, Object
from mcs.ports import Cluster

T = TypeVar("T", bound=Object)


async def fetch_if_exists(
    cluster: Cluster, kind: Kind[T], name: str | None, namespace: str = ""
) -> T | None:
    """Read an object from the API server. Return None if it is missing or `name` is empty."""
    try:
        return await cluster.get(kind, name, namespace=namespace) if name else None
    except NotFound:
        return None
