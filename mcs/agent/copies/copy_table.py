"""Which copies the delegates of a target use, and what is known of each copy."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from mcs.events.constraints import Dependency
from mcs.kubernetes.objects.copies import copy_name
from mcs.names import split_placement

_NEVER: Final = float("-inf")


class CopyKey(NamedTuple):
    """The original of a copy: object ``name`` in cluster ``source``. The copy's namespace has the
    same name.
    """

    source: str
    namespace: str
    kind: str
    name: str

    @property
    def copy(self) -> str:
        """The copy's name."""
        return copy_name(self.source, self.name)


@dataclass(kw_only=True, slots=True)
class Copy:
    """What this process knows of a copy. Times are those of the clock that never jumps."""

    users: dict[str, None] = field(default_factory=dict)  # ids of placements
    unknown: int = 0  # how often the source did not know the user that it was asked for
    needed_s: float = _NEVER  # a delegate must not start with content older than this
    asked_s: float = _NEVER  # when the source was last asked
    confirmed_s: float = _NEVER  # the source was asked then, and the copy is as it answered
    version: str = ""  # of the original, as written into the copy
    written: tuple[str, str] = ("", "")  # the copy's uid and resourceVersion after that
    refused_s: float | None = None  # since when it cannot be read or written
    failure: str = ""  # of the last attempt to write it
    problem: str = ""  # why there is no copy
    absent: bool = False  # because there is no original

    @property
    def proxy(self) -> str:
        """The uid of a proxy that names the original: the newest, or another one if the source did
        not know that. Empty if there is none any more.
        """
        users = tuple(self.users)
        if not users:
            return ""
        return split_placement(users[-1 - self.unknown % len(users)])[0]

    def is_due(self, since_s: float) -> bool:
        """Whether to ask the source; content confirmed before ``since_s`` is too old."""
        return bool(self.users) and self.confirmed_s < max(since_s, self.needed_s)


class CopyTable:
    """All copies by source, and their users. ``left``: namespaces in which a copy has lost its last
    user.
    """

    def __init__(self) -> None:
        self.left: set[str] = set()
        self._copies: defaultdict[str, dict[CopyKey, Copy]] = defaultdict(dict)
        self._used: dict[str, tuple[CopyKey, ...]] = {}
        self._unknown: dict[str, tuple[str, str]] = {}  # source and namespace, by placement

    def use(
        self, placement: str, source: str, namespace: str, named: Iterable[Dependency]
    ) -> tuple[Copy, ...]:
        """Record that a placement uses copies; returns them in the order of ``named``."""
        keys = tuple(CopyKey(source, namespace, each.kind, each.name) for each in named)
        self._used[placement] = keys
        copies = tuple(self._copies[source].setdefault(key, Copy()) for key in keys)
        for copy in copies:
            copy.users[placement] = None
        return copies

    def use_unknown(self, placement: str, source: str, namespace: str) -> None:
        """Record that a placement may use any copy of its source in its namespace."""
        self._unknown[placement] = source, namespace

    def release(self, placement: str) -> None:
        """A placement uses no copies any more."""
        if place := self._unknown.pop(placement, None):
            self.left.add(place[1])
        for key in self._used.pop(placement, ()):
            copy = self._copies[key.source][key]
            copy.users.pop(placement, None)
            if not copy.users:
                del self._copies[key.source][key]
                self.left.add(key.namespace)

    def used_by(self, placement: str) -> list[Copy]:
        """The copies that a placement uses."""
        return [self._copies[key.source][key] for key in self._used.get(placement, ())]

    def of(self, source: str) -> dict[CopyKey, Copy]:
        """The copies of a source that have users."""
        return self._copies[source]

    def is_used(self, key: CopyKey) -> bool:
        """Whether a placement uses the copy, or may do so."""
        unknown = (key.source, key.namespace) in self._unknown.values()
        return unknown or key in self._copies[key.source]
