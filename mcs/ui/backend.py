"""The work of ``mcs ui``: answers the page from the log."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Mapping

import click
import msgspec

from mcs.adapters.nats.event_log import JetStream
from mcs.adapters.process.fork import ProcessFork
from mcs.app.log_source import Log, LogSource, open_log, reader_of
from mcs.commands.options import Unknown
from mcs.commands.read_log import moment_of, pod_key
from mcs.commands.why import events_behind, explained
from mcs.errors import BadSettings, LogLost, McsError, NoSuchMoment, Unavailable
from mcs.log.moments import Moment
from mcs.ports import Stream
from mcs.projections.state import State
from mcs.projections.usage import hours, plus
from mcs.query.cache.log_cache import Past
from mcs.query.cache.message_index import about_place, places_in
from mcs.query.status.picture import Picture, picture
from mcs.query.why.why_json import Behind, why_data
from mcs.text.log_lines import LogFormatter
from mcs.text.phrases import plain
from mcs.ui.questions import Questions
from mcs.ui.server import page_server
from mcs.ui.updates import News, Standing

_MS = 1_000_000
_SHARE = 0.5  # of a core, at most, for pictures of the present, while a page is open
_LOOK_S = 1.0  # between two looks whether NATS is there
_SILENT_S = 10.0  # without a message, nothing more will come: agents and schedulers send heartbeats


async def serve(source: LogSource, listen: str) -> None:
    """Serve the page until interrupted."""
    host, colon, port = listen.rpartition(":")
    if not colon or not port.isdecimal() or int(port) > 65535:
        raise BadSettings(f"--listen {listen!r}: use HOST:PORT, such as 127.0.0.1:8440")
    page = _Page(source)
    questions = Questions(source, page.present, ProcessFork())
    answers = {
        "moment": page.moment,
        "line": page.line,
        "pod": page.pod,
        "usage": page.usage,
        "next": page.next,
        "forecast": questions.forecast,
        "policies": questions.policies,
    }
    asked = {"ask": questions.ask, "what-if": questions.what_if}
    place = host.strip("[]"), int(port)
    async with page_server(*place, answers, page.news.follow, asked) as bound:
        shown = "127.0.0.1" if host == "0.0.0.0" else host
        click.echo(f"Open http://{shown}:{bound} in a browser. Ctrl+C ends it.")
        while True:
            try:
                async with open_log(source, name="mcs ui") as log:
                    await page.follow(log)
            except (Unavailable, LogLost) as error:
                if not page.opened:
                    raise
                page.lose(error)
                click.echo(f"{error}; trying again", err=True)
                await asyncio.sleep(_LOOK_S)


class _Page:
    """Answers the requests of pages; all see the same pictures of the present."""

    def __init__(self, source: LogSource) -> None:
        self.news = News()
        self._source = source
        self._reader = reader_of(source)
        self._log: Log | None = None
        self._past: Past | None = None
        self._opened = asyncio.Event()
        self._picture: Picture | None = None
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
        if self._past is not None and self._picture is not None:
            self.news.show(self._standing(self._past), self._picture)

    async def follow(self, log: Log) -> None:
        """Show this log; until its server ends, if that was a demo's."""
        past = self._past
        if past is None or self._is_lost:
            past = Past(log, log.snapshots, ProcessFork())
            self._is_lost, self._position = False, 0
        past.reopen(log, log.snapshots)
        following = past.follow(live=not self._source.folder)
        tasks = {asyncio.create_task(each) for each in (self._draw(past), following)}
        self._log, self._past, self._problem = log, past, ""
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

    async def _draw(self, past: Past) -> None:
        """Draw the present whenever it changes; large federations less often."""
        await past.changed.wait()
        while True:
            changed, began_s = past.changed, time.process_time()
            shown = self._standing(past)
            self._picture = picture(past.state, past.state.now_ns)
            self.news.show(shown, self._picture)
            await asyncio.sleep((time.process_time() - began_s) / _SHARE)
            await self.news.watched.wait()
            while not changed.is_set() and self._standing(past) == shown:
                with contextlib.suppress(TimeoutError):
                    await asyncio.wait_for(changed.wait(), _LOOK_S)

    def _standing(self, past: Past) -> Standing:
        missing = self._problem or (_missing(self._log) if self._log is not None else "")
        if past.state.position != self._position:
            # The newest message may be old, when it is read for the first time.
            age_s = 0.0 if self._position else max(0.0, time.time() - past.state.now_ns / 1e9)
            self._heard_s = time.monotonic() - age_s
            if past.current:
                self._position = past.state.position
        is_heard = time.monotonic() - self._heard_s < _SILENT_S
        live = is_heard and not missing and not self._source.folder
        return Standing(live=live, read=past.read, missing=missing, reader=self._reader)

    async def moment(self, asked: Mapping[str, str]) -> bytes:
        """The picture of a moment, ``at`` as in ``--at``."""
        log, past = await self._known()
        moment = await moment_of(self._source, log, asked.get("at", ""))
        return msgspec.json.encode(picture(await past.at(moment.ends), moment.time_ns))

    async def line(self, asked: Mapping[str, str]) -> bytes:
        """The time line; or, in more detail, the part ``from`` one moment ``to`` another."""
        log, past = await self._known()
        if not asked:
            return msgspec.json.encode(past.line())
        begin, end = await self._span(log, asked)
        return msgspec.json.encode(await past.closely(begin, end))

    async def usage(self, asked: Mapping[str, str]) -> bytes:
        """What pods held ``from`` one moment ``to`` another."""
        log, past = await self._known()
        begin, end = await self._span(log, asked)
        before = await past.used(begin)
        rows = hours(plus(await past.used(end), before, -1))
        span = {"from_ms": begin.time_ns // _MS, "to_ms": end.time_ns // _MS}
        return msgspec.json.encode({**span, "rows": rows})

    async def next(self, asked: Mapping[str, str]) -> bytes:
        """The next decision in a ``cluster``, or for a ``namespace`` (``SOURCE/NAMESPACE``), after
        a moment; with ``back``, the last one before it.
        """
        log, past = await self._known()
        moment = await moment_of(self._source, log, asked.get("at", ""))
        name, is_back = asked.get("cluster") or asked.get("namespace", ""), bool(asked.get("back"))
        found = {sequence for _, sequence in past.messages(about_place(name))}
        for sequence in sorted(found, reverse=is_back):
            if (sequence <= moment.ends.decisions) != is_back:
                continue
            stored = await log.get(Stream.DECISIONS, sequence)
            if stored is None or (is_back and stored.time_ns // _MS >= moment.time_ns // _MS):
                continue
            for line in LogFormatter().lines(stored):
                if line.event is not None and name in places_in(line.event):
                    answer = {"time_ms": stored.time_ns // _MS, "text": plain(line.words)}
                    return msgspec.json.encode(answer)
        return b"null"

    async def _span(self, log: Log, asked: Mapping[str, str]) -> tuple[Moment, Moment]:
        begin = await moment_of(self._source, log, asked.get("from", ""))
        end = await moment_of(self._source, log, asked.get("to", ""))
        if end.time_ns < begin.time_ns:
            raise BadSettings("the span ends before it begins: exchange `from` and `to`")
        return begin, end

    async def pod(self, asked: Mapping[str, str]) -> bytes:
        """The story of a ``pod`` (``NS/NAME``) of a ``cluster``, as ``mcs why --json``; the
        events behind verdicts only if ``behind`` is asked for: there are many.
        """
        at, (log, past) = asked.get("at", ""), await self._known()
        key, cluster = pod_key(asked.get("pod", "")), asked.get("cluster", "")
        moment = await moment_of(self._source, log, at)
        while True:
            try:
                stories, read = await explained(log, past, moment, key, cluster, at=at)
                break
            except Unknown as error:
                if past.read == 1:
                    raise NoSuchMoment(error.message) from error
            await asyncio.sleep(_LOOK_S)  # its events are not read yet, maybe
        behind: Behind = {}
        if asked.get("behind"):
            behind = await events_behind(log, read.formatter, past.behind, stories)
        return msgspec.json.encode([why_data(each, behind) for each in stories])

    async def present(self) -> State:
        """The state of the present; do not change it."""
        _, past = await self._known()
        while not past.current:
            await past.changed.wait()
        return past.state

    async def _known(self) -> tuple[Log, Past]:
        await self._opened.wait()
        assert self._log is not None
        assert self._past is not None
        return self._log, self._past


def _missing(log: Log) -> str:
    return log.connection.missing if isinstance(log, JetStream) else ""
