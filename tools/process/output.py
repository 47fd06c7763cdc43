"""Waiting for the output of a short command."""

import asyncio
import os
import signal
from contextlib import suppress

_SHOWN_BYTES = 8_000


async def read_output(
    child: asyncio.subprocess.Process, stdin: bytes | None = None
) -> tuple[bytes, bytes]:
    """Return the standard output and error of a command.

    If cancelled, kill the command, and add the end of its output to the traceback. Only that output
    shows whether a command that timed out was slow or stuck.
    """
    reading = asyncio.ensure_future(child.communicate(stdin))
    try:
        return await asyncio.shield(reading)
    except asyncio.CancelledError as cancellation:
        _kill(child)
        # Pipes that stay open cause warnings, which can hide the actual failure of a test.
        await child.wait()
        output = b"".join(stream[-_SHOWN_BYTES:] for stream in await reading if stream)
        cancellation.add_note(f"The killed command printed:\n{output.decode(errors='replace')}")
        raise


def _kill(child: asyncio.subprocess.Process) -> None:
    # If the command has its own process group, also kill its child processes. They would otherwise
    # keep the pipes open.
    with suppress(ProcessLookupError):
        os.killpg(child.pid, signal.SIGKILL)
    with suppress(ProcessLookupError):
        child.kill()
