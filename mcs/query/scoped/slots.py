"""Limits on concurrent queries, which keep one tenant from taking over the query server."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import AsyncGenerator
from typing import Final
from weakref import WeakValueDictionary

from mcs.errors import Unavailable
from mcs.query.scoped.answers import QueryScope

MAX_RUNNING_QUERIES: Final = 3
MAX_QUERIES_PER_NAMESPACE: Final = 8
MAX_QUERIES_PER_CLUSTER: Final = 32
MAX_QUERIES: Final = 96
"""The limit on all waiting and running queries. Each query holds up to 1 MiB while it waits."""


class TooManyQueries(Unavailable):
    """A namespace, a cluster or the whole federation already has too many unanswered queries."""


class QuerySlots:
    """A queue in which namespaces take turns, and in which slow queries never block fast ones.

    A slot is the permission to run one query. One of the `MAX_RUNNING_QUERIES` slots is for slow
    queries, and the remaining slots are for fast queries.
    """

    def __init__(self) -> None:
        self._unanswered: list[QueryScope] = []
        self._turns = WeakValueDictionary[tuple[QueryScope, bool], asyncio.Lock]()
        self._slow_slot = asyncio.Semaphore(1)
        self._fast_slots = asyncio.Semaphore(MAX_RUNNING_QUERIES - 1)

    @contextlib.asynccontextmanager
    async def acquire(self, scope: QueryScope, *, is_slow: bool) -> AsyncGenerator[None, None]:
        """Wait until a query may run, and count it as running until the `async with` block ends.

        Raises:
            TooManyQueries: The queue has no room for the query.
        """
        self._check_limits(scope)
        self._unanswered.append(scope)
        # This lock makes namespaces take turns. Only the query that holds its namespace's lock
        # waits for the semaphore, so a namespace with many queries cannot fill the semaphore's
        # queue ahead of other namespaces.
        turn = self._turns.setdefault((scope, is_slow), asyncio.Lock())
        try:
            async with turn, self._slow_slot if is_slow else self._fast_slots:
                yield
        finally:
            self._unanswered.remove(scope)

    def _check_limits(self, scope: QueryScope) -> None:
        if self._unanswered.count(scope) >= MAX_QUERIES_PER_NAMESPACE:
            raise TooManyQueries(
                f"{MAX_QUERIES_PER_NAMESPACE} queries about the same namespace are already in "
                "progress, which is the limit: try again in a few seconds"
            )
        from_cluster = sum(each.source == scope.source for each in self._unanswered)
        if from_cluster >= MAX_QUERIES_PER_CLUSTER or len(self._unanswered) >= MAX_QUERIES:
            raise TooManyQueries("the query server is busy: try again in a few seconds")
