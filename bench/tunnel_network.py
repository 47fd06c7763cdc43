"""The server, the client and the delaying proxy of `bench.tunnel`.

They use threads with blocking sockets, which take little CPU time away from the measured processes.
"""

from __future__ import annotations

import contextlib
import queue
import socket
import struct
import threading
import time
from collections.abc import Callable
from enum import IntEnum
from typing import Final

HOST: Final = "127.0.0.1"
# A request consists of a `Direction`, a size in bytes, and a rate in bytes per second or 0.
_REQUEST: Final = struct.Struct("!BQQ")
_CHUNK: Final = memoryview(bytes(256 * 1024))
_MAX_DELAYED_CHUNKS: Final = 256
_SMALL_BUFFER_BYTES: Final = 32 * 1024
_TIMEOUT_S: Final = 120.0


class Direction(IntEnum):
    """What a client requests from the server."""

    UPLOAD = 0
    DOWNLOAD = 1
    STALL = 2
    """Both ends send without reading."""


def start_server() -> int:
    """Start the server that answers `transfer` and `stall`, and return its port."""

    def serve(client: socket.socket) -> None:
        with client, contextlib.suppress(OSError):
            while request := client.recv(_REQUEST.size, socket.MSG_WAITALL):
                direction, size, rate = _REQUEST.unpack(request)
                if direction == Direction.UPLOAD:
                    _receive(client, size)
                    client.sendall(b"\0")
                    continue
                if direction == Direction.STALL:
                    _shrink_buffers(client)
                _send(client, size, rate)

    return _listen(serve)


def start_delaying_proxy(port: int, round_trip_s: float) -> int:
    """Start a proxy to `port` that delays data by half of `round_trip_s`, and return its port."""

    def forward(client: socket.socket) -> None:
        server = connect(port)
        server.settimeout(None)
        for origin, sink in (client, server), (server, client):
            delayed: queue.Queue[tuple[float, bytes]] = queue.Queue(_MAX_DELAYED_CHUNKS)
            _start_thread(read, origin, delayed)
            _start_thread(write, sink, delayed)

    def read(origin: socket.socket, delayed: queue.Queue[tuple[float, bytes]]) -> None:
        with contextlib.suppress(OSError):
            while data := origin.recv(len(_CHUNK)):
                delayed.put((time.monotonic() + round_trip_s / 2, data))
                # Collect larger chunks, so that the proxy uses less CPU time.
                if len(data) < len(_CHUNK):
                    time.sleep(0.001)
        delayed.put((0.0, b""))

    def write(sink: socket.socket, delayed: queue.Queue[tuple[float, bytes]]) -> None:
        with contextlib.suppress(OSError):
            for due_s, data in iter(delayed.get, (0.0, b"")):
                if (wait_s := due_s - time.monotonic()) > 0:
                    time.sleep(wait_s)
                sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)

    return _listen(forward)


def connect(port: int) -> socket.socket:
    """Connect to a loopback port."""
    client = socket.create_connection((HOST, port), _TIMEOUT_S)
    client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    return client


def transfer(client: socket.socket, direction: Direction, size: int, rate: int = 0) -> None:
    """Send `size` bytes to the server or receive them, at up to `rate` bytes per second."""
    client.sendall(_REQUEST.pack(direction, size, rate))
    if direction == Direction.UPLOAD:
        _send(client, size, rate)
    _receive(client, 1 if direction == Direction.UPLOAD else size)


def stall(clients: list[socket.socket]) -> None:
    """Send data in both directions of all connections, without reading, until nothing moves."""
    for client in clients:
        _shrink_buffers(client)
        client.sendall(_REQUEST.pack(Direction.STALL, 2**40, 0))
        client.setblocking(False)
    is_moving = True
    while is_moving:
        is_moving = False
        for client in clients:
            with contextlib.suppress(BlockingIOError):
                while client.send(_CHUNK):
                    is_moving = True
        time.sleep(0.5)


def _shrink_buffers(connection: socket.socket) -> None:
    for option in socket.SO_SNDBUF, socket.SO_RCVBUF:
        connection.setsockopt(socket.SOL_SOCKET, option, _SMALL_BUFFER_BYTES)


def _send(connection: socket.socket, size: int, rate: int) -> None:
    started_s = time.monotonic()
    for offset in range(0, size, len(_CHUNK)):
        if rate:
            time.sleep(max(0.0, started_s + offset / rate - time.monotonic()))
        connection.sendall(_CHUNK[: size - offset])


def _receive(connection: socket.socket, size: int) -> None:
    buffer = bytearray(min(size, len(_CHUNK)))
    while size:
        if not (received := connection.recv_into(buffer, min(size, len(buffer)))):
            raise ConnectionError(f"the connection ended {size} bytes early")
        size -= received


def _listen(serve: Callable[[socket.socket], None]) -> int:
    listener = socket.create_server((HOST, 0), backlog=4096)

    def accept() -> None:
        while True:
            client, _ = listener.accept()
            client.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            _start_thread(serve, client)

    _start_thread(accept)
    port: int = listener.getsockname()[1]
    return port


def _start_thread(work: Callable[..., None], *arguments: object) -> None:
    threading.Thread(target=work, args=arguments, daemon=True).start()
