"""Helpers for benchmarks that fill a real event log, start `mcs ui` and send requests to it."""

from __future__ import annotations

import asyncio
import contextlib
import json
import re
import sys
import time
from collections.abc import AsyncGenerator, Awaitable
from typing import Any, Final, TypeVar

import aiohttp

from mcs.adapters.nats.event_log import JetStream
from mcs.ports import StoredMessage, Stream

_MESSAGES_PER_BATCH: Final = 500
T = TypeVar("T")
WebClient = aiohttp.ClientSession


async def store(log: JetStream, messages: list[StoredMessage]) -> None:
    """Store messages in order, and wait for an acknowledgement only once per batch."""
    # NATS stores the streams independently, so the last message of each needs an acknowledgement.
    last_numbers = {Stream.of(each.subject): number for number, each in enumerate(messages, 1)}
    for number, each in enumerate(messages, start=1):
        if number % _MESSAGES_PER_BATCH and number not in last_numbers.values():
            await log.connection.publish(each.subject, each.data)
        else:
            await log.append([(each.subject, each.data)])


@contextlib.asynccontextmanager
async def start_web_ui(url: str) -> AsyncGenerator[tuple[WebClient, int], None]:
    """Start `mcs ui`, and yield an HTTP client for the server and the server's process ID."""
    command = ["-m", "mcs", "ui", "--nats", url, "--listen", "127.0.0.1:0"]
    process = await asyncio.create_subprocess_exec(
        sys.executable, *command, stdout=asyncio.subprocess.PIPE
    )
    assert process.stdout is not None
    try:
        match = re.search(r"http://\S+", (await process.stdout.readline()).decode())
        assert match is not None, "mcs ui did not start"
        async with aiohttp.ClientSession(match[0], read_bufsize=2**26) as client:
            yield client, process.pid
    finally:
        process.terminate()
        await process.wait()


async def stream_updates(page: WebClient) -> AsyncGenerator[dict[str, Any], None]:
    """Yield the live updates that the server pushes to a browser."""
    async with page.get("/api/live", timeout=aiohttp.ClientTimeout(total=None)) as response:
        async for line in response.content:
            if line.startswith(b"data: "):
                yield json.loads(line[6:])


async def measure_ms(work: Awaitable[T]) -> tuple[float, T]:
    """Await `work`, and return its duration in milliseconds and its result."""
    began = time.perf_counter()
    result = await work
    return 1000 * (time.perf_counter() - began), result


async def get(page: WebClient, route: str, **parameters: str) -> Any:
    """Send a GET request to a route of the web UI's API, and return the JSON response."""
    async with page.get(f"/api/{route}", params=parameters) as response:
        data = await response.json()
        assert response.status == 200, data
        return data


async def discard_updates(page: WebClient) -> None:
    """Receive and discard the web UI's live updates until cancelled, to imitate an open browser."""
    async with page.get("/api/live", timeout=aiohttp.ClientTimeout(total=None)) as response:
        async for _ in response.content.iter_any():
            pass
