"""The connection with which a tunnel handler responds to a question from another relay."""

from __future__ import annotations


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
