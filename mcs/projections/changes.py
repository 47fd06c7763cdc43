"""Records of what has changed, with which the scheduler keeps its caches up to date.

These records are neither hashed nor stored in snapshots, so no decision may depend on them.
"""

from __future__ import annotations

from collections.abc import Iterable
from typing import Final, Generic, TypeVar
from zlib import crc32

_T = TypeVar("_T")
_RETAINED_CHANGES: Final = 1 << 15
_COUNTERS: Final = 4096


class ChangeLog(Generic[_T]):
    """The keys that have changed recently. Each reader remembers the `count` that it last saw."""

    def __init__(self) -> None:
        self._keys: list[_T] = []
        self._dropped = 0

    @property
    def count(self) -> int:
        """The number of changes so far."""
        return self._dropped + len(self._keys)

    def add(self, key: _T) -> None:
        """Record a change of one key."""
        self._keys.append(key)
        if len(self._keys) > 2 * _RETAINED_CHANGES:
            self._trim()

    def add_all(self, keys: Iterable[_T]) -> None:
        """Record a change of several keys."""
        self._keys += keys
        if len(self._keys) > 2 * _RETAINED_CHANGES:
            self._trim()

    def list_since(self, count: int) -> list[_T] | None:
        """Return the keys that changed after the first `count` changes.

        The result is None if `count` is negative or if those changes are no longer retained. The
        reader must then assume that every key has changed.
        """
        return self._keys[count - self._dropped :] if count >= self._dropped else None

    def _trim(self) -> None:
        self._dropped += len(self._keys) - _RETAINED_CHANGES
        del self._keys[:-_RETAINED_CHANGES]


class ChangeCounters:
    """A counter of changes for each name.

    Names share a fixed number of counters, so that short-lived names cannot exhaust the memory.
    A counter can therefore also increase because of another name. `recent` has the exact names
    that have changed recently.
    """

    def __init__(self) -> None:
        self.recent: ChangeLog[str] = ChangeLog()
        self._counts: dict[int, int] = {}

    def increment(self, name: str) -> None:
        """Count a change of the object with this name."""
        self._counts[_get_index(name)] = self.get(name) + 1
        self.recent.add(name)

    def get(self, name: str) -> int:
        """Return a number that increases with every change of the object with this name."""
        return self._counts.get(_get_index(name), 0)


def _get_index(name: str) -> int:
    # The empty name stands for all cluster-scoped objects. It has a counter of its own, because an
    # increase makes the scheduler evaluate the whole queue again.
    return crc32(name.encode()) % _COUNTERS if name else _COUNTERS
