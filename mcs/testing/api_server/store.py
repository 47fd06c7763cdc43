"""The storage of the in-memory API server: objects, revisions and a limited change history.

Each write adds one record, and watches receive the records in order. As in a real watch cache, an
object that starts to match a watch's selector appears as added, and an object that stops matching
appears as deleted.
"""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Iterator

import msgspec

from mcs.errors import ClusterError, Expired, Invalid
from mcs.kubernetes.kinds import CamelCaseStruct, Metadata
from mcs.ports import WatchEventType
from mcs.testing.api_server import Json
from mcs.testing.api_server.selectors import Matches

Key = tuple[str, str, str]
"""The storage key of an object: resource (plural and group), namespace and name."""


Observer = Callable[[WatchEventType, str, Json, Json | None], None]
"""A callback for each write, which must not raise.

It receives the type of change, the resource (`Kind.path()`), the object (its last state if it was
deleted), and the object before the write.
"""


class StoredObject(msgspec.Struct, frozen=True):
    """A stored object, as a manifest that is never modified in place and as encoded JSON."""

    manifest: Json
    data: bytes


class _Record(msgspec.Struct, frozen=True):
    revision: int
    resource: str
    before: StoredObject | None
    after: StoredObject | None
    data: bytes


def _encode_previous(record: _Record) -> bytes:
    """Encode an object as it was before a change that made it stop matching a watch's selectors.

    The encoded object has the resourceVersion of that change.
    """
    assert record.before is not None
    return _with_revision(record.before.manifest, record.revision)[1]


def _with_revision(manifest: Json, revision: int) -> tuple[Json, bytes]:
    metadata = {**manifest["metadata"], "resourceVersion": str(revision)}
    manifest = {**manifest, "metadata": metadata}
    return manifest, msgspec.json.encode(manifest)


class EncodedWatchEvent(msgspec.Struct, frozen=True):
    """A watch event, with the object encoded as JSON."""

    change: WatchEventType
    data: bytes


class Watcher:
    """One open watch, with the events that its client has not read yet."""

    def __init__(self, resource: str, matches: Matches) -> None:
        self._resource = resource
        self._matches = matches
        self._unread: deque[EncodedWatchEvent] = deque()
        self._wake = asyncio.Event()
        self._end: ClusterError | None = None
        self._ended = False

    async def next(self) -> EncodedWatchEvent | None:
        """Return the next event, or None once the server has closed the watch."""
        while not self._unread:
            if self._ended:
                if self._end is not None:
                    raise self._end
                return None
            self._wake.clear()
            await self._wake.wait()
        return self._unread.popleft()

    def offer(self, record: _Record) -> None:
        """Queue a watch event if the object matches the selectors before or after the change."""
        if record.resource != self._resource:
            return
        matched = record.before is not None and self._matches(record.before.manifest)
        matches = record.after is not None and self._matches(record.after.manifest)
        if matched or matches:
            change = (
                WatchEventType.DELETED
                if not matches
                else WatchEventType.MODIFIED
                if matched
                else WatchEventType.ADDED
            )
            self._put(
                EncodedWatchEvent(
                    change,
                    record.data if matches or record.after is None else _encode_previous(record),
                )
            )

    def bookmark(self, revision: int) -> None:
        """Send a BOOKMARK event with the given resourceVersion to the watch's client."""
        mark = _Bookmark(metadata=Metadata(resource_version=str(revision)))
        self._put(EncodedWatchEvent(WatchEventType.BOOKMARK, msgspec.json.encode(mark)))

    def end(self, error: ClusterError | None, *, lose: bool = False) -> None:
        """Close the watch, optionally with an error, and drop unread events if `lose` is set."""
        if lose:
            self._unread.clear()
        self._ended = True
        self._end = error
        self._wake.set()

    def _put(self, event: EncodedWatchEvent) -> None:
        if not self._ended:
            self._unread.append(event)
            self._wake.set()


class Store:
    """A store of Kubernetes objects that keeps the last `window` changes for watches."""

    def __init__(self, window: int) -> None:
        self.revision = 1
        self.watchers: list[Watcher] = []
        self.observers: list[Observer] = []
        self._objects: dict[Key, StoredObject] = {}
        self._history: deque[_Record] = deque()
        self._window = window
        self._compacted = 0

    def get(self, key: Key) -> StoredObject | None:
        """Return the object with this key, or None."""
        return self._objects.get(key)

    def all(self, resource: str) -> Iterator[tuple[Key, StoredObject]]:
        """Iterate over the objects of a resource, sorted by namespace and name."""
        keys = sorted(key for key in self._objects if key[0] == resource)
        return ((key, self._objects[key]) for key in keys)

    def everything(self) -> list[bytes]:
        """Return all objects as JSON, in a deterministic order."""
        return [self._objects[key].data for key in sorted(self._objects)]

    def within(self, namespace: str) -> list[Key]:
        """Return the sorted keys of all objects in a namespace."""
        return sorted(key for key in self._objects if key[1] == namespace)

    def put(self, key: Key, manifest: Json) -> StoredObject:
        """Store an object under a new revision."""
        self.revision += 1
        entry = StoredObject(*_with_revision(manifest, self.revision))
        before = self._objects.get(key)
        self._objects[key] = entry
        self._record(_Record(self.revision, key[0], before, entry, entry.data))
        return entry

    def remove(self, key: Key) -> None:
        """Remove an object, and send its last state to watches under a new revision."""
        self.revision += 1
        entry = self._objects.pop(key)
        _, data = _with_revision(entry.manifest, self.revision)
        self._record(_Record(self.revision, key[0], entry, None, data))

    def watch(self, resource: str, since: str, matches: Matches) -> Watcher:
        """Open a watch for the changes after revision `since`.

        Raises:
            Expired: The history does not reach back to `since`.
            Invalid: `since` is not a revision number.
        """
        if not since.isdigit():
            raise Invalid(f"invalid resource version {since!r}", code=400, reason="BadRequest")
        if int(since) < self._compacted:
            raise Expired(
                f"too old resource version: {since} ({self._compacted})",
                code=410,
                reason="Expired",
            )
        watcher = Watcher(resource, matches)
        for record in self._history:
            if record.revision > int(since):
                watcher.offer(record)
        self.watchers.append(watcher)
        return watcher

    def compact(self) -> None:
        """Drop the change history, so that watches from an older revision must list again."""
        self._history.clear()
        self._compacted = self.revision

    def _record(self, record: _Record) -> None:
        self._history.append(record)
        if len(self._history) > self._window:
            self._compacted = self._history.popleft().revision
        for watcher in self.watchers:
            watcher.offer(record)
        self._notify(record)

    def _notify(self, record: _Record) -> None:
        before = record.before.manifest if record.before is not None else None
        change = WatchEventType.ADDED if before is None else WatchEventType.MODIFIED
        current = record.after.manifest if record.after is not None else before
        assert current is not None
        for observer in self.observers:
            observer(
                WatchEventType.DELETED if record.after is None else change,
                record.resource,
                current,
                before,
            )


class _Bookmark(CamelCaseStruct, frozen=True, kw_only=True):
    metadata: Metadata


# Earlier releases used these names, which must stay importable.
Entry = StoredObject
Event = EncodedWatchEvent
