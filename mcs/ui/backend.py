"""The backend of the web UI, which answers its requests from the history of the log."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import time
from collections.abc import Callable, Mapping

import msgspec

import mcs
from mcs.adapters.nats.event_log import JetStream
from mcs.adapters.process.fork import ProcessFork
from mcs.app.history import create_history
from mcs.app.log_source import Log, LogSource, describe_nats_user, open_log
from mcs.errors import BadSettings, LogLost, McsError, Unavailable
from mcs.projections.state import State
from mcs.query.cache.log_cache import LogCache
from mcs.query.cached_history import CachedHistory
from mcs.query.status.web_view import WebUiFederationView
from mcs.ui.current_view import CurrentViewBuilder
from mcs.ui.server import LookupHandler, serve_web_ui
from mcs.ui.simulations import SimulationHandlers
from mcs.ui.tables import TableHandlers
from mcs.ui.typed_times import resolve_typed_time
from mcs.ui.updates import LogReadStatus, WebUiUpdateBroadcaster
from mcs.ui.usage import UsageHandlers

# While a browser is connected, the backend repeatedly rebuilds the web UI's view of the current
# state. That work uses at most this fraction of one CPU core.
_MAX_CPU_SHARE = 0.5
# The interval between checks of the connection to NATS.
_POLL_S = 1.0
# Agents and schedulers send regular heartbeats. If no message arrives for this long, the web UI
# stops showing the log as live.
_LIVE_TIMEOUT_S = 10.0


async def run_web_ui(
    source: LogSource,
    listen: str,
    *,
    on_started: Callable[[str], None],
    on_error: Callable[[McsError], None],
) -> None:
    """Serve the web UI until cancelled.

    Args:
        source: The log to show.
        listen: The address to listen on, as `HOST:PORT`.
        on_started: A function that receives the URL once the server listens.
        on_error: A function that receives each error after which the log is opened again.
    """
    host, colon, port = listen.rpartition(":")
    if not colon or not port.isdecimal() or int(port) > 65535:
        raise BadSettings(f"--listen {listen!r} is invalid: use HOST:PORT, such as 127.0.0.1:8440")
    backend = _Backend(source)
    simulations = SimulationHandlers(source, backend.get_state, ProcessFork())
    usage = UsageHandlers(backend.wait_for_history)
    lookups: dict[str, LookupHandler] = {
        "moment": backend.status_at,
        "line": backend.timeline,
        "pod": backend.explain_pod,
        "pods": backend.tables.list_pods,
        "other-pods": backend.tables.list_other_pods,
        "nodes": backend.tables.list_nodes,
        "claims": backend.tables.list_claims,
        "version": _get_version,
        "time": functools.partial(resolve_typed_time, backend.wait_for_history),
        "usage": usage.report_hours,
        "usage-csv": usage.export_hours,
        "requests": usage.report_requests,
        "next": backend.next_decision,
        "forecast": simulations.forecast_start_times,
        "policies": simulations.list_policies,
    }
    streamed_queries = {
        "ask": simulations.stream_ask_result,
        "what-if": simulations.stream_what_if_report,
    }
    address = host.strip("[]"), int(port)
    async with serve_web_ui(
        *address, lookups, backend.updates.stream_browser_updates, streamed_queries
    ) as bound_port:
        url_host = "127.0.0.1" if host == "0.0.0.0" else host
        on_started(f"http://{url_host}:{bound_port}")
        while True:
            try:
                async with open_log(source, name="mcs ui") as log:
                    await backend.follow(log)
            except (Unavailable, LogLost) as error:
                # A failure at startup probably means wrong options, so report it instead of
                # retrying.
                if not backend.has_opened_log:
                    raise
                backend.handle_log_failure(error)
                on_error(error)
                await asyncio.sleep(_POLL_S)


class _Backend:
    """The request handlers of the web UI. All browsers share one view of the current state."""

    def __init__(self, source: LogSource) -> None:
        self.updates = WebUiUpdateBroadcaster()
        self._views = CurrentViewBuilder(ProcessFork(), self.updates.watched)
        self.tables = TableHandlers(self.wait_for_history, self._views)
        self._source = source
        self._reader = describe_nats_user(source)
        self._log: Log | None = None
        self._history: CachedHistory | None = None
        self._opened = asyncio.Event()
        self._view: WebUiFederationView | None = None
        self._problem = ""
        self._is_lost = False
        self._position = 0
        # The monotonic time at which the newest message of the log arrived.
        self._last_message_s = 0.0

    @property
    def has_opened_log(self) -> bool:
        """Whether the log has been opened successfully at least once."""
        return self._opened.is_set()

    def handle_log_failure(self, error: McsError) -> None:
        """Keep serving the last view after the log became unavailable, and show the error.

        If the log was replaced, `follow` discards the cache and reads the new log from the start.
        """
        self._problem, self._is_lost = str(error), isinstance(error, LogLost)
        if self._history is not None and self._view is not None:
            self.updates.publish(self._get_log_status(self._history.cache), self._view)

    async def follow(self, log: Log) -> None:
        """Answer requests from `log` until cancelled.

        For the log of `mcs demo`, also return when the demo's NATS server stops.
        """
        if self._is_lost:
            self._is_lost, self._position, previous = False, 0, None
        else:
            previous = self._history
        history = create_history(log).cached(previous)
        tasks = {
            asyncio.create_task(self._publish_views(history.cache)),
            asyncio.create_task(history.follow()),
        }
        self._log, self._history, self._problem = log, history, ""
        self._opened.set()
        try:
            while not (self._source.demo_dir and _get_unavailable_reason(log)):
                done, tasks = await asyncio.wait(
                    tasks, timeout=_POLL_S, return_when=asyncio.FIRST_COMPLETED
                )
                for each in done:
                    each.result()
        finally:
            for each in tasks:
                each.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _publish_views(self, cache: LogCache) -> None:
        """Send browsers an updated view of the federation whenever the current state changes."""
        await cache.changed.wait()
        while True:
            changed, began_s = cache.changed, time.monotonic()
            status = self._get_log_status(cache)
            self._view = await self._views.build_view(cache.state)
            self.updates.publish(status, self._view)
            # Building the view of a large federation takes a lot of CPU time. To limit the CPU
            # usage, sleep in proportion to the time that this update took.
            await asyncio.sleep((time.monotonic() - began_s) / _MAX_CPU_SHARE)
            await self.updates.watched.wait()
            while not changed.is_set() and self._get_log_status(cache) == status:
                with contextlib.suppress(TimeoutError):
                    async with asyncio.timeout(_POLL_S):
                        await changed.wait()

    def _get_log_status(self, cache: LogCache) -> LogReadStatus:
        missing = self._problem or (
            _get_unavailable_reason(self._log) if self._log is not None else ""
        )
        if cache.state.position != self._position:
            # Estimate how long ago the newest message arrived. During the initial read of the log,
            # that message might be old, so use its timestamp. After the initial read, assume that
            # each new message has just arrived.
            age_s = 0.0 if self._position else max(0.0, time.time() - cache.state.now_ns / 1e9)
            self._last_message_s = time.monotonic() - age_s
            if cache.is_current:
                self._position = cache.state.position
        is_recent = time.monotonic() - self._last_message_s < _LIVE_TIMEOUT_S
        live = is_recent and not missing and not self._source.folder
        return LogReadStatus(
            live=live,
            read=cache.fraction_read,
            read_since_ms=cache.read_since_ms,
            missing=missing,
            reader=self._reader,
        )

    async def status_at(self, query: Mapping[str, str]) -> bytes:
        """Return the status at the point in time `at`."""
        history = await self.wait_for_history()
        return msgspec.json.encode(await history.web_view(query.get("at", "")))

    async def timeline(self, query: Mapping[str, str]) -> bytes:
        """Return the timeline that has been read so far, or read the one from `from` to `to`."""
        history = await self.wait_for_history()
        return msgspec.json.encode(await history.timeline(_get_period(query) if query else None))

    async def next_decision(self, query: Mapping[str, str]) -> bytes:
        """Return the first decision after the time `at`, or the last before it if `back` is set.

        The decision concerns a `cluster`, or a `namespace` in the form `SOURCE/NAMESPACE`.
        """
        history = await self.wait_for_history()
        scope = query.get("cluster") or query.get("namespace", "")
        at, backward = query.get("at", ""), bool(query.get("back"))
        return msgspec.json.encode(await history.next_decision(scope, at, backward=backward))

    async def explain_pod(self, query: Mapping[str, str]) -> bytes:
        """Return what `mcs why --json` prints for a `pod` of a `cluster`.

        The events behind the verdicts can be many, so they are only included with `behind`.
        """
        history = await self.wait_for_history()
        pods = await history.explain(
            query.get("pod", ""),
            cluster=query.get("cluster", ""),
            at=query.get("at", ""),
            with_evidence=bool(query.get("behind")),
        )
        return msgspec.json.encode([each.to_json() for each in pods])

    async def get_state(self, at: str) -> State:
        """Return the state at the time `at`, which the caller must neither change nor keep."""
        return await (await self.wait_for_history()).state_at(at)

    async def wait_for_history(self) -> CachedHistory:
        """Return the history of the log, after waiting until the log has been opened."""
        await self._opened.wait()
        assert self._history is not None
        return self._history


async def _get_version(_query: Mapping[str, str]) -> bytes:
    return msgspec.json.encode({"version": mcs.__version__})


def _get_period(query: Mapping[str, str]) -> tuple[str, str]:
    return query.get("from", ""), query.get("to", "")


def _get_unavailable_reason(log: Log) -> str:
    return log.connection.unavailable_reason if isinstance(log, JetStream) else ""
