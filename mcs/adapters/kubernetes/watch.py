"""Parsing of a watch response, which has one JSON object per line, into events.

A line can be larger than any buffer, because an object can take 1.5 MB. One chunk can also contain
many lines.

The server ends a watch cleanly after `WATCH_TIMEOUT_S`. It sends a bookmark about once a minute, so
a long gap without data means that the connection is dead. The exception is Kubernetes Events, which
have no watch cache and therefore no bookmarks (see `DefaultWatchCacheSizes` in Kubernetes).
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from typing import Final, TypeVar

import aiohttp

from mcs.adapters.kubernetes.decoding import KindDecoder
from mcs.adapters.kubernetes.errors import ApiStatus, error_from_status, to_unreachable_error
from mcs.errors import Expired, Unreachable
from mcs.kubernetes.kinds import EVENTS, Kind, Object
from mcs.ports import WatchEvent

T = TypeVar("T", bound=Object)

WATCH_TIMEOUT_S: Final = 290
_IDLE_TIMEOUT_S: Final = 150.0
# The API server should end a watch after `timeoutSeconds`. If the watch is still open this much
# later, its connection is considered dead. This applies to watches that receive no periodic
# bookmarks, which would otherwise show that the connection is alive.
_TIMEOUT_GRACE_S: Final = 15.0


def get_idle_timeout_s(kind: Kind[T]) -> float:
    """Return the seconds without data after which a watch of this kind is considered dead."""
    return WATCH_TIMEOUT_S + _TIMEOUT_GRACE_S if kind.plural == EVENTS.plural else _IDLE_TIMEOUT_S


async def read_watch_events(
    content: aiohttp.StreamReader, decoder: KindDecoder[T], request_label: str
) -> AsyncIterator[WatchEvent[T]]:
    """Yield the events of a watch until the server ends it.

    Raises:
        Expired: The resourceVersion of the watch is too old.
        Unreachable: The connection broke, or the server reported any other error.
    """
    lines = LineSplitter()
    while True:
        try:
            # RuntimeError is caught below, because `readany` raises it if mcs itself has closed the
            # connection.
            chunk = await content.readany()
        except (aiohttp.ClientError, OSError, RuntimeError) as error:
            raise to_unreachable_error(error, request_label) from error
        # The stream has ended. A trailing line without a newline is incomplete, and is dropped.
        if not chunk:
            return
        for line in lines.feed(chunk):
            event = decoder.decode_event(line)
            if isinstance(event, ApiStatus):
                raise _to_watch_error(event, request_label)
            yield event


class LineSplitter:
    """An incremental splitter of byte chunks into lines, which runs in linear time."""

    def __init__(self) -> None:
        self._partial_line: list[bytes] = []

    def feed(self, chunk: bytes) -> list[bytes]:
        """Add a chunk of bytes, and return each complete, non-empty line without its newline."""
        *completed, rest = chunk.split(b"\n")
        if not completed:
            self._partial_line.append(chunk)
            return []
        completed[0] = b"".join((*self._partial_line, completed[0]))
        self._partial_line = [rest] if rest else []
        return [line for line in completed if line]


def _to_watch_error(status: ApiStatus, request_label: str) -> Expired | Unreachable:
    error = error_from_status(status, request_label)
    if isinstance(error, Expired | Unreachable):
        return error
    return Unreachable(error.message, code=error.code, reason=error.reason, where=request_label)
