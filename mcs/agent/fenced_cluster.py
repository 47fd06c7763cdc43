"""Fencing of API server writes, so that controllers need not check leadership themselves."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any, ParamSpec, TypeVar

from mcs.errors import LeadershipLost
from mcs.ports import Cluster

P = ParamSpec("P")
T = TypeVar("T")


class LeaderOnlyWriteClient:
    """A `Cluster` that allows writes only while this process is the leader.

    Once `is_leader` returns False, every write raises `LeadershipLost`, because another process may
    already have taken over. Reads are not restricted.
    """

    def __init__(self, cluster: Cluster, is_leader: Callable[[], bool]) -> None:
        self._is_leader = is_leader
        self.version, self.exchange = cluster.version, cluster.exchange
        self.list, self.watch = cluster.list, cluster.watch
        self.get, self.read = cluster.get, cluster.read
        self.create = self._fence(cluster.create)
        self.patch = self._fence(cluster.patch)
        self.delete = self._fence(cluster.delete)

    def _fence(
        self, write: Callable[P, Coroutine[Any, Any, T]]
    ) -> Callable[P, Coroutine[Any, Any, T]]:
        async def fenced(*arguments: P.args, **options: P.kwargs) -> T:
            if not self._is_leader():
                raise LeadershipLost(
                    "cannot write to the API server: the leader Lease was not renewed in time"
                )
            return await write(*arguments, **options)

        return fenced
