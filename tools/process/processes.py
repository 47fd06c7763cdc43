"""A child process that a test can kill, pause and restart.

- The child never outlives its parent. The kernel kills it when the thread that started it exits
  (PR_SET_PDEATHSIG), and an exit handler kills it on a normal exit.
- `start` returns once the readiness probe succeeds, or fails with the last lines of the log.
- `start` after `kill` runs the same command again, with the same ports and data.

This module uses `subprocess` instead of asyncio, because one control plane may serve many tests,
and each test has its own event loop.
"""

import asyncio
import atexit
import ctypes
import os
import signal
import subprocess
import weakref
from collections.abc import Awaitable, Callable, Mapping, Sequence
from pathlib import Path

from tools.polling import WaitTimeout, eventually

_PR_SET_PDEATHSIG = 1
_libc = ctypes.CDLL(None, use_errno=True)
_spawned_processes: "weakref.WeakSet[Process]" = weakref.WeakSet()
_TAIL_BYTES = 4_000


class StartFailed(RuntimeError):
    """A process exited or did not become ready in time. The message includes the end of its log."""


class Process:
    """A child process with its command line, log file and readiness probe."""

    def __init__(
        self,
        name: str,
        command: Sequence[str | Path],
        *,
        log: Path,
        ready: Callable[[], bool],
        environment: Mapping[str, str] | None = None,
        ready_timeout_s: float = 180.0,
        before_start: Callable[[], Awaitable[None]] | None = None,
    ) -> None:
        self.name = name
        self.command = [str(part) for part in command]
        self.log = log
        self._ready = ready
        self.environment = dict(environment or {})
        self._ready_timeout_s = ready_timeout_s
        self._before_start = before_start
        self._child: subprocess.Popen[bytes] | None = None

    @property
    def pid(self) -> int:
        """The process ID. Raises `ProcessLookupError` if the process is not running."""
        if self._child is None or self._child.poll() is not None:
            raise ProcessLookupError(f"{self.name} is not running")
        return self._child.pid

    @property
    def running(self) -> bool:
        """Whether the process is alive. A paused process counts as running."""
        return self._child is not None and self._child.poll() is None

    @property
    def exit_code(self) -> int | None:
        """The exit code (negative after a signal), or None if the process has not exited."""
        return None if self._child is None else self._child.poll()

    async def start(self) -> None:
        """Start the process unless it is running, and wait until it is ready."""
        if self.running:
            return
        if self._before_start is not None:
            await self._before_start()
        self.spawn()
        await self.wait_ready()

    def spawn(self) -> None:
        """Start the process without waiting until it is ready."""
        parent = os.getpid()

        def die_with_parent() -> None:
            _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
            # If the parent exited before the `prctl` call, the signal will never arrive.
            if os.getppid() != parent:
                os._exit(1)

        with self.log.open("ab") as log:
            self._child = subprocess.Popen(
                self.command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, **self.environment},
                # Ctrl-C must reach only the test, which then stops its children.
                start_new_session=True,
                preexec_fn=die_with_parent,  # noqa: PLW1509 (one system call, no locks)
            )
        _spawned_processes.add(self)

    async def wait_ready(self) -> None:
        """Wait until the readiness probe succeeds.

        Raises:
            StartFailed: The process exited, or it did not become ready in time.
        """

        async def probe() -> bool:
            ready = await asyncio.to_thread(self._ready)
            if not ready and not self.running:
                raise StartFailed(f"{self.name} exited with code {self.exit_code}:\n{self.tail()}")
            return ready

        try:
            await eventually(probe, timeout_s=self._ready_timeout_s)
        except WaitTimeout:
            text = f"{self.name} was not ready within {self._ready_timeout_s:g} s"
            raise StartFailed(f"{text}:\n{self.tail()}") from None

    def kill(self) -> None:
        """Send SIGKILL and wait for the exit. Unsynced writes survive in the page cache."""
        self._terminate(signal.SIGKILL, timeout_s=10.0)

    def stop(self, timeout_s: float = 30.0) -> None:
        """Send SIGTERM and wait for the exit, then send SIGKILL if the timeout expires."""
        self._terminate(signal.SIGTERM, timeout_s)

    def pause(self) -> None:
        """Send SIGSTOP and wait until all threads have stopped.

        The ports of the process still accept connections, but requests get no response.
        """
        os.kill(self.pid, signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def resume(self) -> None:
        """Resume a paused process with SIGCONT."""
        os.kill(self.pid, signal.SIGCONT)

    def cpu_seconds(self) -> float:
        """Return the user and system CPU time that the process has used since its last start."""
        # The command name may contain spaces, so count the fields from its closing parenthesis.
        # Fields 11 and 12 are then utime and stime.
        fields = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def rss_bytes(self) -> int:
        """Return the resident memory of the process, in bytes."""
        pages = int(Path(f"/proc/{self.pid}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE")

    def tail(self) -> str:
        """Return the last lines of the log file."""
        if not self.log.exists():
            return "(no log)"
        return self.log.read_bytes()[-_TAIL_BYTES:].decode(errors="replace")

    def _terminate(self, signal_number: signal.Signals, timeout_s: float) -> None:
        child = self._child
        if child is None or child.poll() is not None:
            return
        child.send_signal(signal_number)
        if signal_number != signal.SIGKILL:
            # A paused process cannot handle SIGTERM until it is resumed.
            child.send_signal(signal.SIGCONT)
        try:
            child.wait(timeout_s)
        except subprocess.TimeoutExpired:
            child.kill()
            child.wait()


@atexit.register
def _kill_all() -> None:
    for process in list(_spawned_processes):
        process.kill()
