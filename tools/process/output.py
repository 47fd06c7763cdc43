"""Waiting for the output of a short command."""

import asyncio
import os
import signal
from contextlib import suppress


async def read_output(
    child: asyncio.subprocess.Process, stdin: bytes | None = None
) -> tuple[bytes, bytes]:
    """Return the standard output and error of a command. If cancelled, kill the command.

    Pipes that stay open cause warnings, which can hide the actual failure of a test.
    """
    try:
        return await child.communicate(stdin)
    finally:
        if child.returncode is None:
            # If the command has its own process group, also kill its child processes. They would
            # otherwise keep the pipes open.
            with suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)
            child.kill()
            await child.wait()
