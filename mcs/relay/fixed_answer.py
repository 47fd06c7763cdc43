"""The connection with which a relay responds to a question from another relay, and its reader."""

from __future__ import annotations

from mcs.errors import Unavailable
from mcs.ports import DuplexConnection


class FixedAnswer:
    """A `DuplexConnection` that delivers fixed bytes and discards its input."""

    def __init__(self, data: bytes) -> None:
        self._unread = data

    async def read(self) -> bytes:
        """Return the answer in the first call, and empty bytes afterwards."""
        data, self._unread = self._unread, b""
        return data

    async def write(self, data: bytes) -> None:
        """Discard the data."""

    async def finish_writing(self) -> None:
        """Do nothing, because the input is discarded."""

    async def close(self) -> None:
        """Do nothing, because the answer holds no resources."""

    def abort(self) -> None:
        """Do nothing, because the answer holds no resources."""


async def read_answer(connection: DuplexConnection, max_bytes: int) -> bytes:
    """Return everything that the peer sends, and close the connection.

    Raises:
        Unavailable: The connection broke, or the answer is longer than `max_bytes`.
    """
    answer = bytearray()
    try:
        await connection.finish_writing()
        while data := await connection.read():
            answer += data
            if len(answer) > max_bytes:
                raise Unavailable(f"the answer is longer than {max_bytes} bytes")
    finally:
        await connection.close()
    return bytes(answer)
