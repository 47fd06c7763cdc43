"""Builds the web UI's view and its table of pods from the current state.

With 100,000 pods, building them takes seconds, and the state changes all the time. A forked child
process then does the work, so that the server keeps answering searches from the previous table.
"""

from __future__ import annotations

import asyncio
import logging
import pickle
from typing import Final, NamedTuple

from mcs.errors import Unavailable
from mcs.ports import ChildProcessRunner
from mcs.projections.state import State
from mcs.query.listings.clusters import list_clusters
from mcs.query.listings.pod_table import PodTable
from mcs.query.status.web_view import WebUiFederationView, build_web_view

MAX_PODS_WITHOUT_FORK: Final = 3000
"""The number of pods up to which the server itself builds the view, which takes about 50 ms."""

_logger = logging.getLogger(__name__)


class _BuiltTable(NamedTuple):
    """A table of pods, and the state and the position in the log from which it was built."""

    table: PodTable
    state: State
    position: int


class CurrentViewBuilder:
    """The builder of the live view, which also keeps the newest table of pods."""

    def __init__(self, fork: ChildProcessRunner, is_watched: asyncio.Event) -> None:
        """Create a builder. While `is_watched` is set, the caller keeps calling `build_view`."""
        self._fork = fork
        self._is_watched = is_watched
        self._built: _BuiltTable | None = None
        self._forking = asyncio.Lock()

    async def build_view(self, state: State) -> WebUiFederationView:
        """Build the view of the state. For a large state, also build a new table of pods."""
        if not _is_large(state):
            return build_web_view(state, state.now_ns)
        async with self._forking:
            return await self._build_in_child(state)

    async def get_pod_table(self, state: State) -> PodTable:
        """Return the table of the current pods.

        While a browser watches a large state, the result is the table of the last live update.
        """
        if not _is_large(state):
            if not self._is_usable(state, state.position):
                self._built = _BuiltTable(PodTable(state), state, state.position)
        elif not self._is_usable(state, 0 if self._is_watched.is_set() else state.position):
            needed = state.position
            async with self._forking:
                # Another request may have built the table while this request was waiting.
                if not self._is_usable(state, needed):
                    await self._build_in_child(state)
        assert self._built is not None
        return self._built.table

    def _is_usable(self, state: State, min_position: int) -> bool:
        built = self._built
        return built is not None and built.state is state and built.position >= min_position

    async def _build_in_child(self, state: State) -> WebUiFederationView:
        def build() -> tuple[WebUiFederationView, PodTable]:
            return build_web_view(state, state.now_ns), PodTable(state)

        # This call updates the cached arrays of the nodes. The child would lose its own updates.
        list_clusters(state)
        position = state.position
        try:
            data = await self._fork.start(lambda: pickle.dumps(build(), pickle.HIGHEST_PROTOCOL))
            view, table = pickle.loads(data)  # noqa: S301 (from this process's own child)
        except (Unavailable, OSError) as error:
            _logger.warning("cannot build the view in a child process, so requests wait: %s", error)
            position, (view, table) = state.position, build()
        self._built = _BuiltTable(table, state, position)
        assert isinstance(view, WebUiFederationView)
        return view


def _is_large(state: State) -> bool:
    return len(state.backlog.proxies) > MAX_PODS_WITHOUT_FORK
