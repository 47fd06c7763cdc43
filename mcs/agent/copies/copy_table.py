"""The in-memory record of the copies in a target and the placements that use them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from typing import Final, NamedTuple

from mcs.events.constraints import Dependency
from mcs.kubernetes.objects.copies import make_copy_name
from mcs.names import split_placement_id

_NEVER: Final = float("-inf")


class CopyKey(NamedTuple):
    """The key of a copy: the source cluster, namespace, kind and name of the original object.

    The copy is in the target's namespace of the same name.
    """

    source: str
    namespace: str
    kind: str
    name: str

    @property
    def copy_name(self) -> str:
        """The name of the copy in the target."""
        return make_copy_name(self.source, self.name)


@dataclass(kw_only=True, slots=True)
class CopyRecord:
    """The state of one copy, as far as this process knows it. All times are monotonic.

    Attributes:
        users: The ids of the placements that use the copy, oldest first.
        unknown_count: How often the source did not recognize the proxy named in a request.
        needed_s: The copy must be confirmed at or after this time before waiting delegates can
            start.
        requested_s: When the object was last requested from the source.
        confirmed_s: The time of the last request whose response was fully applied.
        version: The version of the original that the copy contains.
        written: The uid and resourceVersion of the copy after the last write.
        refused_s: When reading the original or writing the copy started to be refused.
        failure: The transient error of the last attempt to write the copy.
        problem: Why the copy cannot be made. It becomes the message of a rejection.
        absent: Whether the problem is a missing original, which optional references tolerate.
    """

    users: dict[str, None] = field(default_factory=dict)
    unknown_count: int = 0
    needed_s: float = _NEVER
    requested_s: float = _NEVER
    confirmed_s: float = _NEVER
    version: str = ""
    written: tuple[str, str] = ("", "")
    refused_s: float | None = None
    failure: str = ""
    problem: str = ""
    absent: bool = False

    @property
    def proxy_uid(self) -> str:
        """The uid of a proxy that references the original object, or "" if no pod uses the copy.

        This is the newest user at first. Each time the source does not recognize the proxy, the
        next older user is tried.
        """
        users = tuple(self.users)
        if not users:
            return ""
        return split_placement_id(users[-1 - self.unknown_count % len(users)])[0]

    def needs_refresh(self, stale_before_s: float) -> bool:
        """Return whether the copy must be refreshed from its source.

        Content that the source last confirmed before `stale_before_s` counts as stale.
        """
        return bool(self.users) and self.confirmed_s < max(stale_before_s, self.needed_s)


class CopyUsageTable:
    """An index of the copies in a target, by source and by the placements that use them.

    Attributes:
        namespaces_to_collect: The namespaces in which a copy has lost its last user.
    """

    def __init__(self) -> None:
        self.namespaces_to_collect: set[str] = set()
        self._copies: defaultdict[str, dict[CopyKey, CopyRecord]] = defaultdict(dict)
        self._used: dict[str, tuple[CopyKey, ...]] = {}
        # The source and namespace of each placement whose list of copies cannot be parsed.
        self._unparsed: dict[str, tuple[str, str]] = {}

    def mark_copies_used(
        self, placement: str, source: str, namespace: str, dependencies: Iterable[Dependency]
    ) -> tuple[CopyRecord, ...]:
        """Record that a placement uses these ConfigMaps and Secrets, and return their copy records.

        The records are in the order of `dependencies`.
        """
        keys = tuple(CopyKey(source, namespace, item.kind, item.name) for item in dependencies)
        self._used[placement] = keys
        copies = tuple(self._copies[source].setdefault(key, CopyRecord()) for key in keys)
        for copy in copies:
            copy.users[placement] = None
        return copies

    def mark_namespace_copies_used(self, placement: str, source: str, namespace: str) -> None:
        """Protect all copies from a source in one namespace from deletion, for this placement."""
        self._unparsed[placement] = source, namespace

    def release(self, placement: str) -> None:
        """Record that a placement has stopped using its copies."""
        if scope := self._unparsed.pop(placement, None):
            self.namespaces_to_collect.add(scope[1])
        for key in self._used.pop(placement, ()):
            copy = self._copies[key.source][key]
            copy.users.pop(placement, None)
            if not copy.users:
                del self._copies[key.source][key]
                self.namespaces_to_collect.add(key.namespace)

    def list_used_copies(self, placement: str) -> list[CopyRecord]:
        """Return the copies that a placement uses."""
        return [self._copies[key.source][key] for key in self._used.get(placement, ())]

    def get_source_copies(self, source: str) -> dict[CopyKey, CopyRecord]:
        """Return the copies from a source that are in use."""
        return self._copies[source]

    def is_used(self, key: CopyKey) -> bool:
        """Return whether any placement uses, or may use, the copy."""
        may_be_used = (key.source, key.namespace) in self._unparsed.values()
        return may_be_used or key in self._copies[key.source]
