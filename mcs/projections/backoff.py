"""Places that rest, since they did not take a pod: the next ones go elsewhere.

A target rests for a source and namespace whose pod it did not create, a node pool if its cluster
added no node for a pod. The rest ends with the first delegate that is created there, or bound to a
new node, or after a time that doubles with each failure. Of the rejection of a single pod, that pod
has a ``Backoff`` of its own.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.names import PROSPECTIVE
from mcs.projections.proxy import Backoff

DELAYS: Final = 2
"""The schema that added ``delegate.delayed``. Schedulers of an older one decide without it, so it
has no effect while they are active: their cycles can be derived again.
"""
_MAX_REASON: Final = 200
"""It is in the decision about each pod that waits meanwhile."""


def pool_place(cluster: str, pool: str) -> tuple[str, str, str]:
    """The place of a node pool."""
    return cluster, PROSPECTIVE + pool, ""


class Rests(msgspec.Struct):
    """The last rest of each place: ``target/source/namespace``, or that of a node pool."""

    known: dict[str, Backoff] = {}

    def begin(
        self, place: tuple[str, str, str], reason: str, now_ms: int, waits_ms: tuple[int, int]
    ) -> None:
        """Let a place (target, source, namespace) rest, unless it does. ``waits_ms``: the first
        time, and the longest.
        """
        before = self.known.get("/".join(place))
        if before is None or before.until_ms <= now_ms:
            rest = Backoff.after(before, now_ms, reason[:_MAX_REASON], waits_ms)
            self.known["/".join(place)] = rest

    def end(self, place: tuple[str, str, str]) -> None:
        """A delegate was created there."""
        self.known.pop("/".join(place), None)

    def forget(self, cluster: str) -> None:
        """Drop a removed cluster's."""
        for key in [key for key in self.known if cluster in key.split("/")[:2]]:
            del self.known[key]

    def pools(self, now_ms: int) -> dict[tuple[str, str], Backoff]:
        """The node pools (cluster, name) that rest now."""
        places = self.current(now_ms).items() if self.known else ()
        return {
            (place[0], place[1][1:]): rest for place, rest in places if place[1][:1] == PROSPECTIVE
        }

    def current(self, now_ms: int) -> dict[tuple[str, ...], Backoff]:
        """The places that rest now."""
        found = self.known.items()
        return {tuple(key.split("/")): rest for key, rest in found if rest.until_ms > now_ms}
