"""The web UI's simulations: manifest dry runs, start time forecasts and `mcs what-if`.

Each simulation runs in a child process, so that the web UI stays responsive. Simulations change
neither the log nor any cluster.
"""

from __future__ import annotations

import asyncio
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
from mcs.decisions.queue.selection import create_queue
from mcs.errors import BadSettings, McsError, Unavailable
from mcs.events.forecasts import Forecast
from mcs.lifecycle.reason_text import NO_FORECAST, format_forecast
from mcs.log.points_in_time import parse_point_in_time
from mcs.planning.ask.report import convert_dry_run_to_json
from mcs.planning.forecast import forecast_if_federation_is_small, is_forecast_quick
from mcs.planning.workloads.manifest_reader import ManifestReader
from mcs.ports import ChildProcessRunner
from mcs.projections.state import State
from mcs.query.ask import simulate_submission
from mcs.runtime.control.forecasts import decode_forecasts
from mcs.scheduler.forecaster import MAX_FORECAST_PODS
from mcs.ui import what_if_worker
from mcs.ui.what_if_worker import WhatIfOutputLine, WhatIfRequest

# A pod's forecast is cached for this many seconds before it is computed again.
FORECAST_MAX_AGE_S: Final = 60.0
# The timeout for the dry run of one manifest. Dry runs execute one at a time, so a slow one delays
# the others.
DRY_RUN_TIMEOUT_S: Final = 120.0
# The interval between the progress reports that are sent to the browser. If a report cannot be
# sent, the server knows that the browser has disconnected.
_PROGRESS_INTERVAL_S: Final = 1.0
# A new what-if simulation waits this long for a cancelled simulation to end.
_CANCEL_GRACE_S: Final = 3.0
_WHAT_IF_OPTIONS: Final = (
    *("since", "until", "policy", "without", "add", "load"),
    *("target_scheduler", "reserve_after", "fair_sharing", "weights"),
)
_NS_PER_MS: Final = 1_000_000
# The size limit of an output line of the what-if process. Its whole result is one line, with a
# timeline and statistics for every cluster.
_MAX_LINE_BYTES: Final = 2**30


class SimulationHandlers:
    """The handlers for the web UI's simulation requests.

    Args:
        source: The log, which the what-if process opens by itself.
        get_state: A function that returns the state at a point in time, or the current state for
            an empty string. The handlers do not modify the state.
        fork: The port that runs dry runs and forecasts in a child process.
    """

    def __init__(
        self,
        source: LogSource,
        get_state: Callable[[str], Awaitable[State]],
        fork: ChildProcessRunner,
    ) -> None:
        self._source = source
        self._get_state = get_state
        self._fork = fork
        self._dry_run_lock = asyncio.Lock()
        self._what_if_lock = asyncio.Lock()
        self._forecasts = _RecentForecasts(fork)

    async def list_policies(self, _query: Mapping[str, str]) -> bytes:
        """Return the names of the placement policies that take no argument."""
        return msgspec.json.encode(list(PLAIN))

    async def forecast_start_times(self, query: Mapping[str, str]) -> bytes:
        """Return expected start times for the pods at the head of the queue and the pod `uid`.

        In the JSON response, `pods` maps each UID to a sentence. The sentence is empty if there is
        no forecast, and `unknown` then gives the reason.
        """
        uid, state = query.get("uid", ""), await self._get_state("")
        queue, computed_ms = state.backlog.queue, state.now_ns // _NS_PER_MS
        uids = create_queue(state).list_uids(MAX_FORECAST_PODS)
        if queue.get_equivalence_class(uid) is not None and uid not in uids:
            uids.append(uid)
        forecasts: Mapping[str, Forecast] = {}
        unknown = NO_FORECAST
        if not is_forecast_quick(state):
            unknown = "use `mcs why` for a forecast, because there are too many pods or nodes"
        elif uids:
            forecasts, computed_ms = await self._forecasts.get(state, uids, uid)
        pods = {each: format_forecast(forecasts.get(each, Forecast())) for each in uids}
        return msgspec.json.encode({"pods": pods, "unknown": unknown, "time_ms": computed_ms})

    async def stream_ask_result(
        self, query: Mapping[str, str], body: bytes
    ) -> AsyncGenerator[bytes, None]:
        """Yield progress reports, and then the output of `mcs ask --json` for a manifest.

        Args:
            query: The source `cluster`, the `namespace` for objects that do not specify one,
                `assume_elected` if pods without the annotation count as elected, and the time `at`
                at which the pods would be created.
            body: The manifest.

        Raises:
            BadSettings: The time is invalid.
            Unavailable: The dry run has timed out.
        """
        # Report an invalid time without waiting for other dry runs. The manifest is parsed only in
        # the child process, because a large manifest would block the server.
        parse_point_in_time(query.get("at", ""), time.time())

        async def answer() -> bytes:
            try:
                async with self._dry_run_lock, asyncio.timeout(DRY_RUN_TIMEOUT_S):
                    # Fork without another await, because the next query can reuse a past state.
                    state = await self._get_state(query.get("at", ""))
                    return await self._fork.start(lambda: _dry_run(state, query, body))
            except TimeoutError:
                raise Unavailable(
                    f"the dry run timed out after {DRY_RUN_TIMEOUT_S:g} s, the web UI's limit. "
                    "Submit fewer pods, or use `mcs ask`"
                ) from None

        work = asyncio.create_task(answer())
        async with aclosing(_report_progress(work, deque([""]))) as reports:
            async for report in reports:
                yield report
        yield work.result()

    async def stream_what_if_report(
        self, query: Mapping[str, str], _body: bytes
    ) -> AsyncGenerator[bytes, None]:
        """Yield progress reports, and then the output of `mcs what-if --json`.

        Closing the generator cancels the simulation.

        Raises:
            BadSettings: Another what-if is running, or an option is invalid.
        """
        options = {name: query[name] for name in _WHAT_IF_OPTIONS if query.get(name)}
        request = WhatIfRequest(self._source, **options)
        request.validate()
        try:
            # A cancelled what-if simulation may still hold the lock for a moment, so wait briefly
            # before rejecting the request.
            async with asyncio.timeout(_CANCEL_GRACE_S):
                await self._what_if_lock.acquire()
        except TimeoutError:
            raise BadSettings(
                "another what-if is running: wait for it, or stop it in the tab that started it"
            ) from None
        try:
            async with aclosing(_run_worker(request)) as reports:
                async for report in reports:
                    yield report
        finally:
            self._what_if_lock.release()


class _RecentForecasts:
    """A cache of the forecasts for waiting pods, which are computed together."""

    def __init__(self, fork: ChildProcessRunner) -> None:
        self._fork = fork
        self._forecasts: dict[str, Forecast] = {}
        # The next two fields record when the forecasts were last computed. `_computed_s` is the
        # monotonic time in seconds. `_computed_ms` is the time of the folded state, as Unix time in
        # milliseconds.
        self._computed_s = 0.0
        self._computed_ms = 0
        self._lock = asyncio.Lock()

    async def get(
        self, state: State, uids: Sequence[str], needed: str
    ) -> tuple[Mapping[str, Forecast], int]:
        """Return the forecasts for `uids`, and the Unix time in ms at which they were computed.

        The forecasts are recomputed if they are too old, or if they lack the pod `needed`.
        """
        # The lock makes concurrent requests wait for one computation and then share its forecasts.
        async with self._lock:
            is_missing = needed in uids and needed not in self._forecasts
            if is_missing or time.monotonic() - self._computed_s >= FORECAST_MAX_AGE_S:
                encoded = self._fork.start(
                    lambda: msgspec.json.encode(forecast_if_federation_is_small(state, uids))
                )
                self._forecasts = decode_forecasts(await encoded)
                self._computed_s, self._computed_ms = time.monotonic(), state.now_ns // _NS_PER_MS
            return self._forecasts, self._computed_ms


def _dry_run(state: State, query: Mapping[str, str], body: bytes) -> bytes:
    """Return the result of a dry run, or its error, as JSON. This runs in a child process."""
    namespace, cluster = query.get("namespace") or "default", query.get("cluster", "")
    try:
        documents = ManifestReader().read(body, "this text")
        result = simulate_submission(
            state,
            documents,
            namespace=namespace,
            cluster=cluster,
            assume_elected="assume_elected" in query,
        )
        return msgspec.json.encode({"answer": convert_dry_run_to_json(result)})
    except McsError as error:
        return msgspec.json.encode({"error": str(error)})


async def _run_worker(request: WhatIfRequest) -> AsyncGenerator[bytes, None]:
    """Run `mcs what-if` in a child process, and yield progress reports and then the result.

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
        async with aclosing(_report_progress(work, progress)) as reports:
            async for report in reports:
                yield report
        if (status := await process.wait()) < 0:
            raise Unavailable(
                f"the what-if process was killed by {signal.Signals(-status).name}, "
                "possibly because it ran out of memory: choose a shorter period"
            )
        if status:
            raise Unavailable(
                f"the what-if process failed with exit code {status}: see the output of `mcs ui`"
            )
        if error := msgspec.json.decode(work.result(), type=WhatIfOutputLine).error:
            raise BadSettings(error)
        yield work.result()
    finally:
        with suppress(ProcessLookupError):
            process.terminate()
        await process.wait()


async def _exchange(
    process: asyncio.subprocess.Process, request: WhatIfRequest, progress: deque[str]
) -> bytes:
    """Send a request to the what-if process, collect its progress, and return its result.

    The result is the last line that the process writes.
    """
    assert process.stdin is not None
    assert process.stdout is not None
    # Pass the request on standard input, because it contains credentials and other users can read a
    # process's command line.
    process.stdin.write(msgspec.json.encode(request))
    process.stdin.close()
    line = b""
    async for line in process.stdout:
        # The last line is incomplete if the process was killed while writing it.
        with suppress(msgspec.DecodeError):
            if text := msgspec.json.decode(line, type=WhatIfOutputLine).progress:
                progress.append(text)
    return line.rstrip()


async def _report_progress(
    work: asyncio.Task[bytes], progress: deque[str]
) -> AsyncGenerator[bytes, None]:
    """Yield the latest progress until `work` is done. Closing the generator cancels `work`."""
    try:
        while not work.done():
            yield msgspec.json.encode({"progress": progress[0]})
            await asyncio.wait([work], timeout=_PROGRESS_INTERVAL_S)
    finally:
        work.cancel()
