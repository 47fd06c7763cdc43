"""Parallel execution of tests by worker processes, which run the program in tools/go/conformance.

A worker goes through its tests in random order, and runs each test that no other worker has taken.
This saves the start-up time of a process for each test. A worker sends these requests, each as a
line of JSON with the field `kind`, and waits for a line of JSON in reply:

    settings    The worker has started. The reply names its tests and the labels of namespaces.
    start       The test `name` is next. The reply has its log file, or is empty to skip the test.
    namespace   The test has created the namespace `name`.
    node        A pod in the namespace `name` was bound to `node`.
    failure     The test has failed, and is about to delete its objects.
    result      The test has ended with `state` and `message`.
"""

import asyncio
import contextlib
import json
import os
import re
import signal
import socket
import time
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from tools.conformance.results import Attempt

# These tests mostly wait, often for four minutes. Each gets its own worker at the start of the run,
# so that it neither blocks a shared worker nor delays the end of the run.
_WAITING_TESTS = re.compile(
    r"should \*not\* be restarted|monotonically increasing|CronJob|exec readiness probe timeout"
    r"|never be ready|should fail substituting|after startup probe enables it"
)
# These tests of StatefulSets start pods and run kubectl dozens of times in sequence. Their duration
# grows with the load of the machine, so they run after all other tests have ended.
_SEQUENTIAL_TESTS = re.compile(r"rolling updates|should provide basic identity")


@dataclass(frozen=True, kw_only=True)
class Suite:
    """The settings that all workers share.

    Attributes:
        command: The command line of a worker.
        environment: Additional environment variables of a worker.
        folder: The working directory of the workers, which also receives `workers.log`.
        namespace_prefix: The prefix of the name of each test namespace.
        namespace_labels: Additional labels of each test namespace.
        grace_s: How long a test may exceed its time limit before its worker is killed. Some tests
            ignore the limit, and the others need time to clean up.
        on_failure: The function to call before a failed test deletes its objects.
        on_result: The function to call after a test has ended.
    """

    command: Sequence[str]
    environment: Mapping[str, str]
    folder: Path
    namespace_prefix: str
    namespace_labels: Mapping[str, str]
    grace_s: float = 60.0
    on_failure: Callable[[Attempt], Awaitable[None]]
    on_result: Callable[[Attempt], None]


@dataclass(frozen=True)
class PlannedTest:
    """A test to run, with its log file and the time limit for each of its steps."""

    name: str
    log: Path
    limit_s: int
    mostly_waits: bool = False
    runs_last: bool = False


def is_waiting_test(name: str) -> bool:
    """Return whether a test takes minutes but little CPU time."""
    return _WAITING_TESTS.search(name) is not None


def is_sequential_test(name: str) -> bool:
    """Return whether a test has so many steps that a busy machine makes it exceed its limit."""
    return _SEQUENTIAL_TESTS.search(name) is not None


async def run_tests(suite: Suite, tests: Sequence[PlannedTest], shared_workers: int) -> None:
    """Run each test once, and pass its result to `suite.on_result`."""
    await _run_in_parallel(suite, [test for test in tests if not test.runs_last], shared_workers)
    await _run_in_parallel(suite, [test for test in tests if test.runs_last], shared_workers)


async def _run_in_parallel(suite: Suite, tests: Sequence[PlannedTest], shared_workers: int) -> None:
    """Run tests in parallel. A test that mostly waits gets its own worker, and the others share.

    Workers start one at a time, because each needs seconds of CPU time to start. Starting many at
    once would overload the machine, and the first tests could time out.
    """
    waiting = [{test.name: test} for test in tests if test.mostly_waits]
    shared = {test.name: test for test in tests if not test.mostly_waits}
    async with asyncio.TaskGroup() as tasks:
        for queue in [*waiting, *[shared] * shared_workers]:
            started = asyncio.Event()
            tasks.create_task(_run_until_empty(suite, queue, started))
            await started.wait()


async def _run_until_empty(
    suite: Suite, queue: dict[str, PlannedTest], started: asyncio.Event
) -> None:
    """Run a worker, and replace it if it crashes or hangs, until every test has been taken.

    `started` is set when the worker takes a test, or when no test is left.
    """
    while queue:
        if await _Worker(suite, queue, started.set).run() == 0:
            while queue:
                _, test = queue.popitem()
                message = "The test did not start. Check its name, and see workers.log."
                suite.on_result(Attempt(test.name, test.log, message=message))
    started.set()


class _Worker:
    """A worker process that takes tests from a queue, which other workers may share."""

    def __init__(
        self, suite: Suite, queue: dict[str, PlannedTest], on_start: Callable[[], None]
    ) -> None:
        self._suite, self._queue, self._on_start = suite, queue, on_start
        self._attempt: Attempt | None = None
        self._started_s = 0.0
        self._taken = 0
        self._deadline = asyncio.timeout(None)

    async def run(self) -> int:
        """Run the process until it exits or hangs, and return the number of tests that it took."""
        ours, theirs = socket.socketpair()
        with theirs, (self._suite.folder / "workers.log").open("ab") as log:
            # The shell moves the socket from the standard input to file descriptor 3.
            process = await asyncio.create_subprocess_exec(
                *("sh", "-c", 'exec "$@" 3<&0 </dev/null', "worker", *self._suite.command),
                stdin=theirs.fileno(),
                stdout=log,
                stderr=log,
                cwd=self._suite.folder,
                env={**os.environ, **self._suite.environment},
                # With autogroups, Linux gives each session an equal share of the CPU. If all
                # workers ran in one session, together they would get only as much as one kubelet.
                start_new_session=True,
            )
        # A failure message can contain whole objects, so a line may be long.
        reader, writer = await asyncio.open_connection(sock=ours, limit=2**26)
        try:
            async with self._deadline:
                with contextlib.suppress(ConnectionError):
                    async for line in reader:
                        reply = await self._handle(json.loads(line))
                        writer.write(json.dumps(reply).encode() + b"\n")
                await process.wait()
            self._finish(passed=False, message="The test crashed its worker.")
        except TimeoutError:
            await self._report_failure()
            self._finish(passed=False, message="The test exceeded its time limit.")
        finally:
            writer.close()
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            await process.wait()
        return self._taken

    async def _handle(self, request: Mapping[str, str]) -> Mapping[str, object]:
        attempt = self._attempt
        match request["kind"]:
            case "settings":
                return {
                    "tests": list(self._queue),
                    "namespace_prefix": self._suite.namespace_prefix,
                    "namespace_labels": self._suite.namespace_labels,
                }
            case "start" if test := self._queue.pop(request["name"], None):
                self._attempt, self._started_s = Attempt(test.name, test.log), time.monotonic()
                self._taken += 1
                self._on_start()
                now_s = asyncio.get_running_loop().time()
                self._deadline.reschedule(now_s + test.limit_s + self._suite.grace_s)
                return {"log": str(test.log), "limit_s": test.limit_s}
            case "namespace" if attempt:
                attempt.namespaces.append(request["name"])
            case "node" if attempt and request["name"] in attempt.namespaces:
                attempt.nodes.add(request["node"])
            case "failure":
                await self._report_failure()
            case "result":
                self._deadline.reschedule(None)
                message = f"{request['state']}: {request.get('message', '')}"
                self._finish(passed=request["state"] == "passed", message=message)
        return {}

    async def _report_failure(self) -> None:
        if self._attempt is not None:
            await self._suite.on_failure(self._attempt)

    def _finish(self, *, passed: bool, message: str) -> None:
        """Report the result of the current test, if a test is running."""
        attempt, self._attempt = self._attempt, None
        if attempt is None:
            return
        attempt.passed, attempt.duration_s = passed, time.monotonic() - self._started_s
        if not passed:
            attempt.message = message
            with attempt.log.open("a") as log:
                log.write(f"\n{message}\n")
        self._suite.on_result(attempt)
