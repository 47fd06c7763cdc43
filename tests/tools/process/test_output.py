"""Tests of waiting for the output of a command."""

import asyncio
import signal

import pytest

from tools.process.output import read_output


async def test_a_timeout_kills_the_command():
    child = await asyncio.create_subprocess_exec("sleep", "60", stdout=asyncio.subprocess.PIPE)

    with pytest.raises(TimeoutError):
        await asyncio.wait_for(read_output(child), 0.05)

    assert child.returncode == -signal.SIGKILL
