"""Background computation in a forked child process, on a consistent copy of the memory.

Serializing a large state in the parent would block it for seconds. A fork costs only a few
milliseconds per gigabyte, plus a copy of each memory page that changes while the child runs.

The child only computes. It runs no event loop, uses no connections and exits without cleanup,
because all of these belong to the parent.
"""

from __future__ import annotations

import asyncio
import gc
import os
import resource
import signal
import sys
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Final

from mcs.errors import Unavailable

_READ_BYTES: Final = 1 << 20
_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)


class ProcessFork:
    """An implementation of `mcs.ports.ChildProcessRunner` that uses `os.fork`.

    Args:
        max_allocated_bytes: How much memory a child may allocate before it gets a `MemoryError`, or
            0 for no limit. The limit works only on Linux.
    """

    def __init__(self, max_allocated_bytes: int = 0) -> None:
        self._max_allocated_bytes = max_allocated_bytes

    def start(self, work: Callable[[], bytes]) -> Awaitable[bytes]:
        """Run `work` in a forked child process, and return an awaitable for its result.

        Cancelling the awaitable kills the child. Awaiting it raises `Unavailable` if the child
        exits without a result.
        """
        read_fd, write_fd = os.pipe()
        child_pid = os.fork()
        if not child_pid:
            # The child closes its copy of the pipe's read end. If the parent is killed, the pipe
            # then has no reader and the child's write fails. With the read end still open, the
            # child would block forever once the pipe is full.
            os.close(read_fd)
            _run_in_child(work, write_fd, self._max_allocated_bytes)
        os.close(write_fd)
        result = asyncio.ensure_future(_read_result(child_pid, read_fd))
        # Clean up in a callback, because the body of `_read_result` never runs if the task is
        # cancelled before its first step.
        result.add_done_callback(lambda done: _clean_up(child_pid, read_fd, done))
        return result


def _run_in_child(work: Callable[[], bytes], write_fd: int, max_allocated_bytes: int) -> None:
    """Run `work` in the forked child, write its result to the pipe to the parent, and exit."""
    status = 1
    try:
        # Drop the inherited signal handling. The wakeup file descriptor is shared with the parent,
        # whose event loop would otherwise receive the child's signals.
        signal.set_wakeup_fd(-1)
        for number in _SIGNALS:
            signal.signal(number, signal.SIG_DFL)
        # The forked child shares its memory pages with the parent until it writes to them. Disable
        # garbage collection, which would write to every page and make the kernel copy them all.
        gc.disable()
        if max_allocated_bytes and sys.platform == "linux":
            _limit_allocations(max_allocated_bytes)
        data = memoryview(work())
        while data:
            data = data[os.write(write_fd, data) :]
        status = 0
    finally:
        os._exit(status)


def _limit_allocations(max_bytes: int) -> None:
    """Let the address space of this process grow by at most `max_bytes`."""
    pages = int(Path("/proc/self/statm").read_text().split()[0])
    limit = pages * resource.getpagesize() + max_bytes
    current, hard = resource.getrlimit(resource.RLIMIT_AS)
    if current == resource.RLIM_INFINITY or limit < current:
        resource.setrlimit(resource.RLIMIT_AS, (limit, hard))


async def _read_result(child_pid: int, read_fd: int) -> bytes:
    """Read the child's output from the pipe, and return it once the child has exited."""
    parts: list[bytes] = []
    loop = asyncio.get_running_loop()
    end_of_file = loop.create_future()
    os.set_blocking(read_fd, False)

    def read_available() -> None:
        try:
            part = os.read(read_fd, _READ_BYTES)
        except BlockingIOError:
            return
        if part:
            parts.append(part)
        elif not end_of_file.done():
            end_of_file.set_result(None)

    loop.add_reader(read_fd, read_available)
    try:
        await end_of_file
    finally:
        loop.remove_reader(read_fd)
    if status := _reap(child_pid):
        raise Unavailable(f"the forked process exited without a result: {_describe_exit(status)}")
    return b"".join(parts)


def _clean_up(child_pid: int, read_fd: int, result: asyncio.Future[bytes]) -> None:
    """Close the pipe from the forked child, and kill the child if the caller was cancelled."""
    if result.cancelled():
        os.kill(child_pid, signal.SIGKILL)
        _reap(child_pid)
    os.close(read_fd)


def _reap(child_pid: int) -> int:
    """Wait for the child process to exit, and return its wait status."""
    return os.waitpid(child_pid, 0)[1]


def _describe_exit(status: int) -> str:
    code = os.waitstatus_to_exitcode(status)
    return signal.Signals(-code).name if code < 0 else f"exit code {code}"
