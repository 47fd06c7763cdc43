"""What the page of ``mcs ui`` asks beside what happened: would pods start, when, and what if.

Each is answered in a process of its own, so the page goes on meanwhile. Nothing is written, to no
log and no cluster.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sys
import time
from collections import deque
from collections.abc import AsyncGenerator, Awaitable, Callable, Mapping, Sequence
from contextlib import aclosing, suppress
from typing import Final

import msgspec

from mcs.app.log_source import LogSource
from mcs.decisions.policies.registry import PLAIN
from mcs.decisions.reason_text import NO_FORECAST, format_forecast
from mcs.errors import BadSettings, McsError, Unavailable
from mcs.events.forecasts import Forecast
from mcs.names import Keys
from mcs.planning.ask.report import convert_dry_run_to_json
from mcs.planning.forecast import MAX_PLACEMENTS_FOR_QUICK_FORECAST, forecast_if_quick
from mcs.ports import Fork
from mcs.projections.state import State
from mcs.query.ask import parse_documents, simulate_submission
from mcs.runtime.control.forecasts import decode_forecasts
from mcs.scheduler.forecaster import MAX_FORECAST_PODS
from mcs.ui import what_if_worker
from mcs.ui.what_if_worker import WhatIfRequest, WorkerLine

EVERY_S: Final = 60.0  # between two forecasts for a pod
ASK_S: Final = 120.0  # for one manifest, during which all others wait
_TELL_S: Final = 1.0  # between two reports of progress; a page that went away is noticed by them
_ENDING_S: Final = 3.0
_CHANGES: Final = ("since", "until", "policy", "without", "add", "load")
_NICE: Final = 10
_MS: Final = 1_000_000
# The worker's answer is one line, with a timeline and figures for every cluster.
_MAX_LINE_BYTES: Final = 2**30


class Questions:
    """Answers them; ``present``: the newest state, which is not changed."""

    def __init__(
        self, source: LogSource, present: Callable[[], Awaitable[State]], fork: Fork
    ) -> None:
        self._source = source
        self._present = present
        self._fork = fork
        self._asking = asyncio.Lock()
        self._deciding = asyncio.Lock()
        self._forecasts = _RecentForecasts(fork)

    async def policies(self, _asked: Mapping[str, str]) -> bytes:
        """The placement policies without an argument."""
        return msgspec.json.encode(list(PLAIN))

    async def forecast(self, asked: Mapping[str, str]) -> bytes:
        """When the first waiting pods start, and the one with this ``uid`` if it waits: in words by
        uid, empty if that is ``unknown``.
        """
        uid, state = asked.get("uid", ""), await self._present()
        queue, made_ms = state.backlog.queue, state.now_ns // _MS
        uids = [each for _, _, each in queue.waiting[:MAX_FORECAST_PODS]]
        if queue.get_class(uid) is not None and uid not in uids:
            uids.append(uid)
        made: Mapping[str, Forecast] = {}
        unknown = NO_FORECAST
        if len(state.ledger.placements) > MAX_PLACEMENTS_FOR_QUICK_FORECAST:
            unknown = (
                "`mcs why` says when it starts: "
                f"more than {MAX_PLACEMENTS_FOR_QUICK_FORECAST:,} pods run"
            )
        elif uids:
            made, made_ms = await self._forecasts.of(state, uids, uid)
        pods = {each: format_forecast(made.get(each, Forecast())) for each in uids}
        return msgspec.json.encode({"pods": pods, "unknown": unknown, "time_ms": made_ms})

    async def ask(self, asked: Mapping[str, str], body: bytes) -> AsyncGenerator[bytes, None]:
        """What ``mcs ask --json`` prints for the manifest ``body``, whose pods are created in
        ``cluster``, and in ``namespace`` if it states none.
        """

        async def answer() -> bytes:
            try:
                async with self._asking, asyncio.timeout(ASK_S):
                    state = await self._present()
                    return await self._fork.start(lambda: _try(state, asked, body))
            except TimeoutError:
                raise Unavailable(
                    f"there is no answer after {ASK_S:g} s, which is the limit of the web UI. "
                    "Ask about fewer pods, or use `mcs ask`"
                ) from None

        work = asyncio.create_task(answer())
        async with aclosing(_reports(work, deque([""]))) as reports:
            async for report in reports:
                yield report
        yield work.result()

    async def what_if(self, asked: Mapping[str, str], _body: bytes) -> AsyncGenerator[bytes, None]:
        """What ``mcs what-if --json`` prints with these options. It ends with the page's request.

        Raises:
            BadSettings: another one is under way, or an option is invalid.
        """
        try:
            async with asyncio.timeout(_ENDING_S):  # who stops one may ask again at once
                await self._deciding.acquire()
        except TimeoutError:
            raise BadSettings(
                "another what-if is under way: wait for its end, or stop it on its page"
            ) from None
        try:
            options = {name: asked[name] for name in _CHANGES if asked.get(name)}
            async with aclosing(_run_worker(WhatIfRequest(self._source, **options))) as reports:
                async for report in reports:
                    yield report
        finally:
            self._deciding.release()


class _RecentForecasts:
    """Forecasts for the pods that pages show, all made together, once a minute."""

    def __init__(self, fork: Fork) -> None:
        self._fork = fork
        self._made: dict[str, Forecast] = {}
        self._made_s = 0.0  # monotonic, and
        self._made_ms = 0  # in the log's time
        self._making = asyncio.Lock()

    async def of(
        self, state: State, uids: Sequence[str], needed: str
    ) -> tuple[Mapping[str, Forecast], int]:
        """The newest ones for waiting pods, that for ``needed`` among them, and their time (Unix
        ms).
        """
        async with self._making:  # who asks meanwhile gets the next ones
            lacking = needed in uids and needed not in self._made
            if lacking or time.monotonic() - self._made_s >= EVERY_S:
                made = self._fork.start(lambda: msgspec.json.encode(forecast_if_quick(state, uids)))
                self._made = decode_forecasts(await made)
                self._made_s, self._made_ms = time.monotonic(), state.now_ns // _MS
            return self._made, self._made_ms


def _try(state: State, asked: Mapping[str, str], body: bytes) -> bytes:
    """In a process of its own: the answers for a manifest, or why there are none."""
    namespace, cluster = asked.get("namespace") or "default", asked.get("cluster", "")
    try:
        documents = parse_documents(body, "this text")
        result = simulate_submission(state, documents, namespace=namespace, cluster=cluster)
        return msgspec.json.encode(
            {"answer": convert_dry_run_to_json(result.answers, result.source, Keys())}
        )
    except McsError as error:
        return msgspec.json.encode({"error": str(error)})


async def _run_worker(request: WhatIfRequest) -> AsyncGenerator[bytes, None]:
    """Run a what-if in a child process, and yield its progress and then its answer.

    Closing the generator terminates the process.

    Raises:
        BadSettings: The worker has reported an error.
        Unavailable: The worker has ended without a result.
    """
    process = await asyncio.create_subprocess_exec(
        *(sys.executable, "-m", what_if_worker.__name__),
        stdin=asyncio.subprocess.PIPE,
        stdout=asyncio.subprocess.PIPE,
        limit=_MAX_LINE_BYTES,
    )
    progress = deque([""], maxlen=1)
    work = asyncio.create_task(_exchange(process, request, progress))
    try:
        with suppress(ProcessLookupError):
            os.setpriority(os.PRIO_PROCESS, process.pid, _NICE)
        async with aclosing(_reports(work, progress)) as reports:
            async for report in reports:
                yield report
        if (status := await process.wait()) < 0:
            raise Unavailable(
                f"the process that decides again was ended by {signal.Signals(-status).name}, "
                "maybe as it took too much memory: ask about a shorter time"
            )
        if status:
            raise Unavailable(
                f"the what-if process failed with exit code {status}: see the output of `mcs ui`"
            )
        if error := msgspec.json.decode(work.result(), type=WorkerLine).error:
            raise BadSettings(error)
        yield work.result()
    finally:
        with suppress(ProcessLookupError):
            process.terminate()
        await process.wait()


async def _exchange(
    process: asyncio.subprocess.Process, request: WhatIfRequest, progress: deque[str]
) -> bytes:
    """Send the request to a worker, collect its progress, and return its last line."""
    assert process.stdin is not None
    assert process.stdout is not None
    # The request contains credentials, which other users could read in the process's arguments.
    process.stdin.write(msgspec.json.encode(request))
    process.stdin.close()
    line = b""
    async for line in process.stdout:
        # The last line is incomplete if the process was killed while writing it.
        with suppress(msgspec.DecodeError):
            if text := msgspec.json.decode(line, type=WorkerLine).progress:
                progress.append(text)
    return line.rstrip()


async def _reports(work: asyncio.Task[bytes], said: deque[str]) -> AsyncGenerator[bytes, None]:
    """What a work said last, until it is done; it is cancelled if the reader closes."""
    try:
        while not work.done():
            yield msgspec.json.encode({"progress": said[0]})
            await asyncio.wait([work], timeout=_TELL_S)
    finally:
        work.cancel()
