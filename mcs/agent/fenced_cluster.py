"""Fences the writes of an agent's controllers: none of them has to ask whether it still leads."""

from __future__ import annotations

from collections.abc import Callable, Coroutine
from typing import Any, ParamSpec, TypeVar

from mcs.errors import LeadershipLost
from mcs.ports import Cluster

P = ParamSpec("P")
T = TypeVar("T")


class FencedCluster:
    """``cluster``, where each write raises LeadershipLost once ``is_leader`` returns False: another
    process may write there by now.
    """

    def __init__(self, cluster: Cluster, is_leader: Callable[[], bool]) -> None:
        self._is_leader = is_leader
        self.version, self.exchange = cluster.version, cluster.exchange
        self.list, self.watch = cluster.list, cluster.watch
        self.get, self.read = cluster.get, cluster.read
        self.create = self._fenced(cluster.create)
        self.patch = self._fenced(cluster.patch)
        self.delete = self._fenced(cluster.delete)

    def _fenced(
        self, write: Callable[P, Coroutine[Any, Any, T]]
    ) -> Callable[P, Coroutine[Any, Any, T]]:
        async def fenced(*arguments: P.args, **options: P.kwargs) -> T:
            if not self._is_leader():
                raise LeadershipLost("the Lease was not renewed in time")
            return await write(*arguments, **options)

        return fenced
