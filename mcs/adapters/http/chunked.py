"""A fast decoder for the chunked transfer coding of HTTP/1.1 (RFC 9112, section 7.1).

A kubelet sends each line of a log as a separate chunk, and h11 creates an event object for each
chunk. That would limit the speed of `kubectl logs`.
"""

from __future__ import annotations

import re
from typing import Final

from mcs.errors import Unavailable

# A chunk header is the size in hexadecimal, with optional extensions. The pattern includes the line
# break that ends the previous chunk.
_HEADER: Final = re.compile(rb"\r\n([0-9a-fA-F]{1,16})(?:[; \t][^\r\n]*)?\r\n")
_MAX_HEADER_BYTES: Final = 4096


class ChunkedDecoder:
    """An incremental decoder for one chunked body, which ignores any trailer fields.

    Attributes:
        ended: Whether the last chunk has arrived.
    """

    def __init__(self) -> None:
        self.ended = False
        # The undecoded bytes. The initial line break lets the first header match `_HEADER` too.
        self._rest = b"\r\n"
        # The number of bytes of the current chunk that have not arrived yet.
        self._missing = 0

    def feed(self, received: bytes) -> bytes:
        """Return the body data in the next received bytes, which may be empty."""
        buffer = self._rest + received
        position = self._missing
        parts = [buffer[:position]]
        match_header = _HEADER.match
        while position < len(buffer) and (header := match_header(buffer, position)):
            start = header.end()
            position = start + int(header[1], 16)
            if position == start:
                self.ended = True
                break
            parts.append(buffer[start:position])
        self._missing = max(0, position - len(buffer))
        self._rest = buffer[position:]
        return b"".join(parts)

    def check(self) -> None:
        """Check that the undecoded bytes can still become a chunk header.

        Raises:
            Unavailable: The body is malformed.
        """
        if b"\n" in self._rest[2:] or len(self._rest) > _MAX_HEADER_BYTES:
            raise Unavailable("the connection broke: the HTTP body has an invalid chunk header")
