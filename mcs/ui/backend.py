"""The backend of the web UI, which answers its requests from the history of the log."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Mapping

import msgspec

from mcs.adapters.nats.event_log import JetStream
from mcs.adapters.process.fork import ProcessFork
from mcs.app.history import create_history
from mcs.app.log_source import Log, LogSource, open_log, reader_of
from mcs.errors import BadSettings, LogLost, McsError, Unavailable
from mcs.projections.state import State
from mcs.query.cache.log_cache import LogCache
from mcs.query.cached_history import CachedHistory
from mcs.query.status.web_view import WebView, build_web_view
from mcs.ui.questions import Questions
from mcs.ui.server import page_server
from mcs.ui.updates import News, Standing

_SHARE = 0.5  # of a core, at most, for pictures of the present, while a page is open
_LOOK_S = 1.0  # between two looks whether NATS is there
_SILENT_S = 10.0  # without a message, nothing more will come: agents and schedulers send heartbeats


async def serve(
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
        raise BadSettings(f"--listen {listen!r}: use HOST:PORT, such as 127.0.0.1:8440")
    backend = _Backend(source)
    questions = Questions(source, backend.present, ProcessFork())
    answers = {
        "moment": backend.moment,
        "line": backend.line,
        "pod": backend.pod,
        "usage": backend.usage,
        "next": backend.next,
        "forecast": questions.forecast,
        "policies": questions.policies,
    }
    asked = {"ask": questions.ask, "what-if": questions.what_if}
    place = host.strip("[]"), int(port)
    async with page_server(*place, answers, backend.news.follow, asked) as bound:
        shown = "127.0.0.1" if host == "0.0.0.0" else host
        on_started(f"http://{shown}:{bound}")
        while True:
            try:
                async with open_log(source, name="mcs ui") as log:
                    await backend.follow(log)
            except (Unavailable, LogLost) as error:
                if not backend.opened:
                    raise
                backend.lose(error)
                on_error(error)
                await asyncio.sleep(_LOOK_S)


class _Backend:
    """Answers the requests of pages; all see the same pictures of the present."""

    def __init__(self, source: LogSource) -> None:
        self.news = News()
        self._source = source
        self._reader = reader_of(source)
        self._log: Log | None = None
        self._history: CachedHistory | None = None
        self._opened = asyncio.Event()
        self._view: WebView | None = None
        self._problem = ""
        self._is_lost = False
        self._position = 0
        self._heard_s = 0.0  # monotonic

    @property
    def opened(self) -> bool:
        """Whether a log was open before."""
        return self._opened.is_set()

    def lose(self, error: McsError) -> None:
        """Go on without a log. One that was replaced is read from its beginning."""
        self._problem, self._is_lost = str(error), isinstance(error, LogLost)
        if self._history is not None and self._view is not None:
            self.news.show(self._standing(self._history.cache), self._view)

    async def follow(self, log: Log) -> None:
        """Show a log until cancelled, or until the NATS server of a demo has stopped."""
        if self._is_lost:
            self._is_lost, self._position, previous = False, 0, None
        else:
            previous = self._history
        history = create_history(log).cached(previous)
        tasks = {
            asyncio.create_task(self._draw(history.cache)),
            asyncio.create_task(history.follow()),
        }
        self._log, self._history, self._problem = log, history, ""
        self._opened.set()
        try:
            while not (self._source.demo_dir and _missing(log)):
                done, tasks = await asyncio.wait(
                    tasks, timeout=_LOOK_S, return_when=asyncio.FIRST_COMPLETED
                )
                for each in done:
                    each.result()
        finally:
            for each in tasks:
                each.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _draw(self, cache: LogCache) -> None:
        """Draw the present whenever it changes; large federations less often."""
        await cache.changed.wait()
        while True:
            changed, began_s = cache.changed, time.process_time()
            shown = self._standing(cache)
            self._view = build_web_view(cache.state, cache.state.now_ns)
            self.news.show(shown, self._view)
            await asyncio.sleep((time.process_time() - began_s) / _SHARE)
            await self.news.watched.wait()
            while not changed.is_set() and self._standing(cache) == shown:
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(changed.wait(), _LOOK_S)

    def _standing(self, cache: LogCache) -> Standing:
        missing = self._problem or (_missing(self._log) if self._log is not None else "")
        if cache.state.position != self._position:
            # The newest message may be old, when it is read for the first time.
            age_s = 0.0 if self._position else max(0.0, time.time() - cache.state.now_ns / 1e9)
            self._heard_s = time.monotonic() - age_s
            if cache.current:
                self._position = cache.state.position
        is_heard = time.monotonic() - self._heard_s < _SILENT_S
        live = is_heard and not missing and not self._source.folder
        return Standing(live=live, read=cache.read, missing=missing, reader=self._reader)

    async def moment(self, query: Mapping[str, str]) -> bytes:
        """Return the status at the point in time `at`."""
        history = await self._wait_for_history()
        return msgspec.json.encode(await history.web_view(query.get("at", "")))

    async def line(self, query: Mapping[str, str]) -> bytes:
        """Return the whole timeline, or the period between `from` and `to` in more detail."""
        history = await self._wait_for_history()
        return msgspec.json.encode(await history.timeline(_get_period(query) if query else None))

    async def usage(self, query: Mapping[str, str]) -> bytes:
        """Return the resources that pods held between `from` and `to`."""
        history = await self._wait_for_history()
        return msgspec.json.encode(await history.usage(*_get_period(query)))

    async def next(self, query: Mapping[str, str]) -> bytes:
        """Return the decision after `at`, or with `back` the one before it.

        The decision concerns a `cluster`, or a `namespace` in the form `SOURCE/NAMESPACE`.
        """
        history = await self._wait_for_history()
        scope = query.get("cluster") or query.get("namespace", "")
        at, backward = query.get("at", ""), bool(query.get("back"))
        return msgspec.json.encode(await history.next_decision(scope, at, backward=backward))

    async def pod(self, query: Mapping[str, str]) -> bytes:
        """Return what `mcs why --json` prints for a `pod` of a `cluster`.

        The events behind the verdicts can be many, so they are only included with `behind`.
        """
        history = await self._wait_for_history()
        pods = await history.explain(
            query.get("pod", ""),
            cluster=query.get("cluster", ""),
            at=query.get("at", ""),
            with_evidence=bool(query.get("behind")),
        )
        return msgspec.json.encode([each.to_json() for each in pods])

    async def present(self) -> State:
        """Return the current state, which the caller must not change."""
        return await (await self._wait_for_history()).current_state()

    async def _wait_for_history(self) -> CachedHistory:
        await self._opened.wait()
        assert self._history is not None
        return self._history


def _get_period(query: Mapping[str, str]) -> tuple[str, str]:
    return query.get("from", ""), query.get("to", "")


def _missing(log: Log) -> str:
    return log.connection.unavailable_reason if isinstance(log, JetStream) else ""
