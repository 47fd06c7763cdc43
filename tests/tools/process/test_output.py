"""Tests of waiting for the output of a command."""

import asyncio
import signal
import traceback

import pytest

from tools.polling import eventually
from tools.process.output import read_output


async def test_a_timeout_kills_the_command():
    child = await asyncio.create_subprocess_exec("sleep", "60", stdout=asyncio.subprocess.PIPE)

    with pytest.raises(TimeoutError):
        await asyncio.wait_for(read_output(child), 0.05)

    assert child.returncode == -signal.SIGKILL


async def test_the_traceback_of_a_timeout_shows_what_the_command_has_printed(tmp_path):
    child = await asyncio.create_subprocess_shell(
        "echo step one; echo step two >&2; touch printed; sleep 60",
        cwd=tmp_path,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.PIPE,
        process_group=0,
    )
    await eventually((tmp_path / "printed").exists)

    with pytest.raises(TimeoutError) as raised:
        await asyncio.wait_for(read_output(child), 0.05)

    assert "step one\nstep two" in "".join(traceback.format_exception(raised.value))
