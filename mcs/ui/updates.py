"""Live updates of the current view, in which each browser receives only the changed parts.

Each part is encoded once, regardless of the number of browsers. A slow browser skips intermediate
versions, so nothing is queued for it.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Iterator

import msgspec

from mcs.query.status.web_view import WebUiFederationView


class LogReadStatus(msgspec.Struct, frozen=True, kw_only=True):
    """The server's progress in reading the log, which tells browsers if their data is current.

    The field names are JSON keys that the browser reads.

    Attributes:
        live: Whether new events are arriving.
        read: The progress in reading the part of the log that is needed, from 0 to 1.
        read_since_ms: The Unix time from which the log has been read, or 0 if all of it has been.
        missing: The reason why the log is unavailable, or "".
        reader: The identity that reads the log, or "" if no credentials are needed.
    """

    live: bool
    read: float
    missing: str
    reader: str = ""
    read_since_ms: int = 0


class WebUiUpdateBroadcaster:
    """A broadcaster that sends the changed parts of the latest view to all browsers.

    Each field of the view is a part, except that each cluster is a separate part.

    Attributes:
        watched: An event that is set while at least one browser is connected.
    """

    def __init__(self) -> None:
        self.watched = asyncio.Event()
        self._subscribers = 0
        self._version = 0
        self._status = b""
        # The view is sent to browsers in parts, and each part is one top-level field or one
        # cluster. This dictionary maps each part to a pair: the version of the view in which the
        # part last changed, and the part's JSON.
        self._parts: dict[tuple[str, str], tuple[int, bytes]] = {}
        # A cache of the encoded updates for browsers. Each key is an older version of the view. Its
        # value is the update that brings a browser from that version to the current version.
        self._encoded_updates: dict[int, bytes] = {}
        self._changed = asyncio.Event()

    def publish(self, status: LogReadStatus, view: WebUiFederationView) -> None:
        """Publish a new view to all connected browsers."""
        self._version += 1
        # Strip the braces from the status JSON, so that its fields can be inserted into the JSON
        # object of each update.
        self._status = msgspec.json.encode(status)[1:-1]
        parts = {}
        for key, value in _split_view(view):
            text, previous = msgspec.json.encode(value), self._parts.get(key)
            parts[key] = previous if previous and previous[1] == text else (self._version, text)
        self._parts = parts
        self._encoded_updates.clear()
        self._changed.set()
        self._changed = asyncio.Event()

    async def stream_browser_updates(self) -> AsyncGenerator[bytes, None]:
        """Yield the updates for one browser: first the complete view, then only the changes."""
        seen = 0
        self._subscribers += 1
        self.watched.set()
        try:
            while True:
                changed = self._changed
                if self._version > seen:
                    text, seen = self._encode_update(seen), self._version
                    yield text
                else:
                    await changed.wait()
        finally:
            self._subscribers -= 1
            if not self._subscribers:
                self.watched.clear()

    def _encode_update(self, version: int) -> bytes:
        if version not in self._encoded_updates:
            fields = [
                b'"%b":%b' % (name.encode(), text)
                for name, text in self._list_changed_fields(version)
            ]
            self._encoded_updates[version] = b'{%b,"picture":{%b}}' % (
                self._status,
                b",".join(fields),
            )
        return self._encoded_updates[version]

    def _list_changed_fields(self, version: int) -> Iterator[tuple[str, bytes]]:
        """Yield the name and the JSON of each field of the view that changed after `version`.

        The field `clusters` lists only the clusters that changed.
        """
        new = {key: text for key, (changed, text) in self._parts.items() if changed > version}
        yield from ((name, text) for (name, cluster), text in new.items() if not cluster)
        clusters = [text for (_, cluster), text in new.items() if cluster]
        if clusters:
            yield "clusters", b"[%b]" % b",".join(clusters)


def _split_view(view: WebUiFederationView) -> Iterator[tuple[tuple[str, str], object]]:
    # The list of names lets the browser order the clusters and drop those that were removed.
    yield ("names", ""), [each.name for each in view.clusters]
    for field in view.__struct_fields__:
        if field != "clusters":
            yield (field, ""), getattr(view, field)
    for each in view.clusters:
        yield ("clusters", each.name), each
