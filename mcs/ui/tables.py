"""The handlers that return pages of the web UI's tables of pods and nodes."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping
from enum import StrEnum
from typing import Final, TypeVar

import msgspec

from mcs.errors import BadSettings
from mcs.projections.state import State
from mcs.query.cached_history import CachedHistory
from mcs.query.listings.node_table import read_node_page
from mcs.query.listings.nodes import NodeFilter, NodeStatus
from mcs.query.listings.pod_table import PageRequest, PodTable
from mcs.query.listings.pods import BY_NAME, PodFilter, PodStatus, build_pod_rows, list_pods
from mcs.runtime.pauses import Pacer

MAX_PAGE_ROWS: Final = 1000
MAX_SEARCH_WORDS: Final = 8
_DEFAULT_PAGE_ROWS: Final = 50
_MAX_OFFSET: Final = 10**9
_NS_PER_MS: Final = 1_000_000
# Building the rows of this many pods takes about 30 ms. A request can wait for that long.
_PODS_PER_STEP: Final = 5000

_Status = TypeVar("_Status", bound=StrEnum)


class TableHandlers:
    """The handlers of `api/pods` and `api/nodes`, with a cache of the table of pods.

    Building the table of 100,000 pods takes much longer than searching it, and the state of a large
    federation changes all the time. While a browser is connected, the backend therefore calls
    `prepare_current_table` before each live update, and requests read the last finished table.
    """

    def __init__(
        self, get_history: Callable[[], Awaitable[CachedHistory]], is_watched: Callable[[], bool]
    ) -> None:
        self._get_history = get_history
        self._is_watched = is_watched
        self._current = PodTable([], 0)
        self._current_state: State | None = None
        self._current_position = 0
        self._building = asyncio.Lock()
        self._past: tuple[object, PodTable] | None = None

    async def list_pods(self, query: Mapping[str, str]) -> bytes:
        """Return a page of the pods or the workloads at the point in time `at`."""
        wanted = PodFilter(
            search=_parse_search(query),
            source=query.get("source", ""),
            namespace=query.get("namespace", ""),
            names=_split_list(query, "name"),
            workload=query.get("workload", ""),
            cluster=query.get("cluster", ""),
            node=query.get("node", ""),
            statuses=_parse_statuses(query, PodStatus),
            resource=query.get("resource", ""),
        )
        page, by_workload = _parse_page(query), query.get("group") == "workload"
        at = query.get("at", "")
        table = await (self._get_past_table(at) if at else self._get_current_table())
        return msgspec.json.encode(table.read_page(wanted, page, by_workload=by_workload))

    async def list_nodes(self, query: Mapping[str, str]) -> bytes:
        """Return a page of the nodes at the point in time `at`."""
        wanted = NodeFilter(
            search=_parse_search(query),
            cluster=query.get("cluster", ""),
            names=_split_list(query, "name"),
            resource=query.get("resource", ""),
            statuses=_parse_statuses(query, NodeStatus),
        )
        page = _parse_page(query)
        state = await (await self._get_history()).state_at(query.get("at", ""))
        return msgspec.json.encode(read_node_page(state, state.now_ns // _NS_PER_MS, wanted, page))

    async def prepare_current_table(self, state: State) -> None:
        """Update the table of the current pods if it is too large to be built for each request."""
        if max(len(state.backlog.proxies), len(self._current)) > _PODS_PER_STEP:
            await self._update_current_table(state)

    async def _get_current_table(self) -> PodTable:
        state = await (await self._get_history()).current_state()
        is_kept_current = self._is_watched() and len(self._current) > _PODS_PER_STEP
        if not is_kept_current or state is not self._current_state:
            await self._update_current_table(state)
        return self._current

    async def _update_current_table(self, state: State) -> None:
        async with self._building:
            if state is self._current_state and state.position == self._current_position:
                return
            position, time_ms = state.position, state.now_ns // _NS_PER_MS
            uids, rows, pacer = list(state.backlog.proxies), [], Pacer()
            # The state can change during each pause. Some rows are then newer than `position`,
            # which does no harm, because the next update builds them again.
            for start in range(0, len(uids), _PODS_PER_STEP):
                proxies = map(state.backlog.proxies.get, uids[start : start + _PODS_PER_STEP])
                rows += build_pod_rows(state, filter(None, proxies))
                await pacer.pause_if_due()
            rows.sort(key=BY_NAME)
            self._current = PodTable(rows, time_ms)
            self._current_state, self._current_position = state, position

    async def _get_past_table(self, at: str) -> PodTable:
        history = await self._get_history()
        moment = await history.locate(at)
        key = history.cache, moment.ends
        if self._past is None or self._past[0] != key:
            state = await history.cache.at(moment.ends)
            self._past = key, PodTable(list_pods(state), state.now_ns // _NS_PER_MS)
        return self._past[1]


def _parse_search(query: Mapping[str, str]) -> str:
    search = query.get("search", "")
    if len(search.split()) > MAX_SEARCH_WORDS:
        raise BadSettings(f"the search has more than {MAX_SEARCH_WORDS} words: use fewer words")
    return search


def _split_list(query: Mapping[str, str], name: str) -> tuple[str, ...]:
    return tuple(dict.fromkeys(filter(None, query.get(name, "").split(","))))


def _parse_statuses(query: Mapping[str, str], kind: type[_Status]) -> tuple[_Status, ...]:
    by_name = {status.lower(): status for status in kind}
    names = _split_list(query, "status")
    if unknown := [name for name in names if name.lower() not in by_name]:
        raise BadSettings(f"there is no status {unknown[0]!r}: choose from {', '.join(kind)}")
    return tuple({by_name[name.lower()] for name in names})


def _parse_page(query: Mapping[str, str]) -> PageRequest:
    sort = query.get("sort", "")
    return PageRequest(
        sort=sort.removeprefix("-"),
        is_descending=sort.startswith("-"),
        offset=_parse_count(query, "offset", 0, _MAX_OFFSET),
        limit=_parse_count(query, "limit", _DEFAULT_PAGE_ROWS, MAX_PAGE_ROWS),
    )


def _parse_count(query: Mapping[str, str], name: str, default: int, maximum: int) -> int:
    text = query.get(name) or str(default)
    if not text.isdecimal() or len(text) > len(str(maximum)) or int(text) > maximum:
        raise BadSettings(f"{name} is invalid: use a whole number from 0 to {maximum:,}")
    return int(text)
