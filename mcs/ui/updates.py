"""The present, as open pages get it: each only what changed since it looked last.

Every part is encoded once, whatever the number of pages. A slow page leaves out what was in
between; nothing is kept for it.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Iterator

import msgspec

from mcs.query.status.web_view import WebView


class Standing(msgspec.Struct, frozen=True, kw_only=True):
    """How current a picture is. ``live``: more will come; ``read``: the part of the log that was
    read so far; ``missing``: what keeps the page from being current; ``reader``: whose credentials
    read the log, if it needs some.
    """

    live: bool
    read: float
    missing: str
    reader: str = ""


class News:
    """The newest picture, in parts: its fields, and each cluster by itself. ``watched``: a page is
    open.
    """

    def __init__(self) -> None:
        self.watched = asyncio.Event()
        self._pages = 0
        self._version = 0
        self._standing = b""
        self._parts: dict[tuple[str, str], tuple[int, bytes]] = {}  # with the last change of each
        self._texts: dict[int, bytes] = {}  # of this version, by the one that a page has
        self._changed = asyncio.Event()

    def show(self, standing: Standing, picture: WebView) -> None:
        """Show pages a new picture."""
        self._version += 1
        self._standing = msgspec.json.encode(standing)[1:-1]
        parts = {}
        for key, value in _parts(picture):
            text, known = msgspec.json.encode(value), self._parts.get(key)
            parts[key] = known if known and known[1] == text else (self._version, text)
        self._parts = parts
        self._texts.clear()
        self._changed.set()
        self._changed = asyncio.Event()

    async def follow(self) -> AsyncGenerator[bytes, None]:
        """The news of one page: first the whole picture, then what changes."""
        seen = 0
        self._pages += 1
        self.watched.set()
        try:
            while True:
                changed = self._changed
                if self._version > seen:
                    text, seen = self._since(seen), self._version
                    yield text
                else:
                    await changed.wait()
        finally:
            self._pages -= 1
            if not self._pages:
                self.watched.clear()

    def _since(self, version: int) -> bytes:
        if version not in self._texts:
            fields = [b'"%b":%b' % (name.encode(), text) for name, text in self._fields(version)]
            self._texts[version] = b'{%b,"picture":{%b}}' % (self._standing, b",".join(fields))
        return self._texts[version]

    def _fields(self, version: int) -> Iterator[tuple[str, bytes]]:
        """The fields that changed; of ``clusters``, those that did."""
        new = {key: text for key, (changed, text) in self._parts.items() if changed > version}
        yield from ((name, text) for (name, cluster), text in new.items() if not cluster)
        clusters = [text for (_, cluster), text in new.items() if cluster]
        if clusters:
            yield "clusters", b"[%b]" % b",".join(clusters)


def _parts(picture: WebView) -> Iterator[tuple[tuple[str, str], object]]:
    yield ("names", ""), [each.name for each in picture.clusters]
    for field in picture.__struct_fields__:
        if field != "clusters":
            yield (field, ""), getattr(picture, field)
    for each in picture.clusters:
        yield ("clusters", each.name), each
