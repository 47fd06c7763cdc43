"""A child process that a test can kill, pause and restart.

- It never outlives its parent: the kernel kills it when the thread that started it ends
  (PR_SET_PDEATHSIG), and an exit handler does the same on a normal exit.
- `start` returns once a probe succeeds, or fails with the last lines of the process's log.
- `start` after `kill` runs the same command again, with the same ports and data.

It uses `subprocess` instead of asyncio, since a control plane may serve many tests, each with an
event loop of its own.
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
_live: "weakref.WeakSet[Process]" = weakref.WeakSet()
_TAIL_BYTES = 4_000


class StartFailed(RuntimeError):
    """A process ended or was not ready in time; the message shows its log."""


class Process:
    """One program with its command line, log file and readiness probe."""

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
        """The process id; raises ProcessLookupError if it does not run."""
        if self._child is None or self._child.poll() is not None:
            raise ProcessLookupError(f"{self.name} is not running")
        return self._child.pid

    @property
    def running(self) -> bool:
        """Whether the process exists, even if paused."""
        return self._child is not None and self._child.poll() is None

    @property
    def exit_code(self) -> int | None:
        """The exit code, negative for a signal; None if it runs or never ran."""
        return None if self._child is None else self._child.poll()

    async def start(self) -> None:
        """Start or restart the process; return when the probe succeeds."""
        if self.running:
            return
        if self._before_start is not None:
            await self._before_start()
        self.spawn()
        await self.wait_ready()

    def spawn(self) -> None:
        """Start without waiting, so that several processes start in parallel."""
        parent = os.getpid()

        def die_with_parent() -> None:
            _libc.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
            if os.getppid() != parent:  # the parent died before the line above
                os._exit(1)

        with self.log.open("ab") as log:
            self._child = subprocess.Popen(
                self.command,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                env={**os.environ, **self.environment},
                start_new_session=True,  # Ctrl-C goes to the test only, which stops its children
                preexec_fn=die_with_parent,  # noqa: PLW1509 (one system call, no locks)
            )
        _live.add(self)

    async def wait_ready(self) -> None:
        """Return when the probe succeeds."""

        async def probe() -> bool:
            ready = await asyncio.to_thread(self._ready)
            if not ready and not self.running:
                raise StartFailed(f"{self.name} ended with {self.exit_code}:\n{self.tail()}")
            return ready

        try:
            await eventually(probe, timeout_s=self._ready_timeout_s)
        except WaitTimeout:
            text = f"{self.name} was not ready within {self._ready_timeout_s:g} s"
            raise StartFailed(f"{text}:\n{self.tail()}") from None

    def kill(self) -> None:
        """Send SIGKILL. What the process wrote stays in the kernel's cache."""
        self._end(signal.SIGKILL, timeout_s=10.0)

    def stop(self, timeout_s: float = 30.0) -> None:
        """Send SIGTERM, then SIGKILL after the timeout."""
        self._end(signal.SIGTERM, timeout_s)

    def pause(self) -> None:
        """Send SIGSTOP; return when all threads have stopped. The ports still accept connections,
        but nothing answers.
        """
        os.kill(self.pid, signal.SIGSTOP)
        os.waitid(os.P_PID, self.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)

    def resume(self) -> None:
        """Send SIGCONT."""
        os.kill(self.pid, signal.SIGCONT)

    def cpu_seconds(self) -> float:
        """User and system CPU time of the current run, in seconds."""
        fields = Path(f"/proc/{self.pid}/stat").read_text().rpartition(")")[2].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def rss_bytes(self) -> int:
        """Resident memory, in bytes."""
        pages = int(Path(f"/proc/{self.pid}/statm").read_text().split()[1])
        return pages * os.sysconf("SC_PAGE_SIZE")

    def tail(self) -> str:
        """The last lines of the log."""
        if not self.log.exists():
            return "(no log)"
        return self.log.read_bytes()[-_TAIL_BYTES:].decode(errors="replace")

    def _end(self, signal_number: signal.Signals, timeout_s: float) -> None:
        child = self._child
        if child is None or child.poll() is not None:
            return
        child.send_signal(signal_number)
        if signal_number != signal.SIGKILL:
            child.send_signal(signal.SIGCONT)  # a paused process does not handle SIGTERM
        try:
            child.wait(timeout_s)
        except subprocess.TimeoutExpired:
            child.kill()
            child.wait()


@atexit.register
def _kill_all() -> None:
    for process in list(_live):
        process.kill()
