"""Builds the federation summary and the table of pods that the web UI shows in live mode.

With 100,000 pods, building the summary and the table takes seconds, and the state changes all the
time. For a large state, a forked child process therefore does the work, while the web server keeps
answering searches from the previous table.
"""

from __future__ import annotations

import asyncio
import logging
import pickle
from typing import Final, NamedTuple

from mcs.errors import Unavailable
from mcs.ports import ChildProcessRunner
from mcs.projections.state import State
from mcs.projections.team_shares import read_team_usage
from mcs.query.listings.clusters import list_clusters
from mcs.query.listings.pod_table import PodTable
from mcs.query.status.web_view import WebUiFederationView, build_web_view

MAX_PODS_WITHOUT_FORK: Final = 3000
"""The number of pods above which a child process builds the summary and the table of pods.

Up to this number, the work takes at most about 50 ms, so the web server does it without forking.
"""

_logger = logging.getLogger(__name__)


class _BuiltTable(NamedTuple):
    """A table of pods, and the state and the position in the log from which it was built."""

    table: PodTable
    state: State
    position: int


class CurrentViewBuilder:
    """Builds the federation summary for live updates, and caches the newest table of pods."""

    def __init__(self, fork: ChildProcessRunner, is_watched: asyncio.Event) -> None:
        """Create a builder.

        Args:
            fork: The runner of the child processes that do the work for a large state.
            is_watched: An event that is set while a browser receives live updates. During that
                time, the caller must call `build_view` regularly to refresh the table of pods.
        """
        self._fork = fork
        self._is_watched = is_watched
        self._built: _BuiltTable | None = None
        self._forking = asyncio.Lock()

    async def build_view(self, state: State) -> WebUiFederationView:
        """Build the summary of the federation that the web UI sends to browsers as a live update.

        For a state with more than `MAX_PODS_WITHOUT_FORK` pods, also refresh the cached table of
        pods.
        """
        if not _is_large(state):
            return build_web_view(state, state.now_ns)
        async with self._forking:
            return await self._build_in_child(state)

    async def get_pod_table(self, state: State) -> PodTable:
        """Return the table of the current pods.

        If the state is large and a browser receives live updates, return the table that was built
        for the last live update. That table can be slightly out of date, but the request does not
        wait.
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

        # These functions refresh caches as a side effect. Call them before forking, because a
        # refresh in the child process is lost when the child exits, and every child would have to
        # repeat the work.
        list_clusters(state)
        read_team_usage(state)
        position = state.position
        try:
            data = await self._fork.start(lambda: pickle.dumps(build(), pickle.HIGHEST_PROTOCOL))
            view, table = pickle.loads(data)  # noqa: S301 (from this process's own child)
        except (Unavailable, OSError) as error:
            _logger.warning(
                "cannot build the table of pods in a child process, so the web UI responds more "
                "slowly: %s. Check the memory limit of this process",
                error,
            )
            position, (view, table) = state.position, build()
        self._built = _BuiltTable(table, state, position)
        assert isinstance(view, WebUiFederationView)
        return view


def _is_large(state: State) -> bool:
    return len(state.backlog.proxies) > MAX_PODS_WITHOUT_FORK
