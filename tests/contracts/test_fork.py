"""The contract of `Fork`, which runs work on a copy of the memory while the original changes."""

import asyncio
import contextlib
import os
from collections import Counter
from pathlib import Path

import pytest

from mcs.adapters.process.fork import ProcessFork
from mcs.errors import Unavailable
from mcs.testing.fork import InlineFork

both = pytest.mark.parametrize("branch", [ProcessFork(), InlineFork()], ids=["fork", "memory"])


@both
async def test_a_forked_process_sees_the_parents_memory_as_of_the_fork(branch):
    things = [1]
    result = branch.start(lambda: str(things).encode())
    things.append(2)

    assert await result == b"[1]"


@both
async def test_a_large_result_of_a_forked_process_arrives_complete(branch):
    assert await branch.start(lambda: b"x" * (5 << 20)) == b"x" * (5 << 20)


@both
async def test_several_forks_run_in_parallel(branch):
    first, second = branch.start(lambda: b"1"), branch.start(lambda: b"2")

    assert (await second, await first) == (b"2", b"1")


@both
async def test_an_exception_in_a_forked_process_raises_an_unavailable_error_in_the_parent(
    branch, capfd
):
    def fail():
        raise ValueError

    with pytest.raises(Unavailable, match="without a result"):
        await branch.start(fail)


async def test_killing_a_forked_process_raises_an_unavailable_error_in_the_parent():
    with pytest.raises(Unavailable, match="SIGKILL"):
        await ProcessFork().start(lambda: os.kill(os.getpid(), 9) or b"")


def pipes():
    """Count the open file descriptors of this process for each pipe."""
    found = Counter()
    for opened in Path("/proc/self/fd").iterdir():
        # The descriptor that was used to list the directory is already closed.
        with contextlib.suppress(FileNotFoundError):
            found[str(opened.readlink())] += 1
    return Counter({name: count for name, count in found.items() if name.startswith("pipe:")})


@pytest.mark.parametrize("steps", [0, 1])
async def test_a_forked_process_is_killed_when_waiting_for_its_result_is_cancelled(steps):
    before = pipes()
    result = ProcessFork().start(lambda: b"x" * (5 << 20))
    for _ in range(steps):
        await asyncio.sleep(0)
    result.cancel()
    with pytest.raises(asyncio.CancelledError):
        await result

    assert pipes() == before


async def test_a_forked_process_holds_only_the_write_end_of_its_result_pipe():
    """Without a read end in the child, its write fails when the parent dies, and it exits."""
    before = pipes()

    assert await ProcessFork().start(lambda: b"%d" % (pipes() - before).total()) == b"1"


async def test_a_forked_process_cannot_allocate_more_than_its_limit():
    def allocate(size):
        try:
            return b"%d" % len(bytearray(size))
        except MemoryError:
            return b"refused"

    fork = ProcessFork(max_allocated_bytes=64 << 20)

    assert await fork.start(lambda: allocate(1 << 20)) == b"1048576"
    assert await fork.start(lambda: allocate(256 << 20)) == b"refused"
    assert allocate(256 << 20) != b"refused"
