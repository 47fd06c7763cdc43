"""Keeps one copy of large constraints, however many proxies have them.

A proxy with large constraints has a `constraints_digest`. That digest replaces the constraints in
the state digest, in the key of the proxy's equivalence class and in snapshots.
"""

from __future__ import annotations

import hashlib
from collections import Counter

import msgspec

from mcs.events.constraints import LARGE_CONSTRAINTS_BYTES, Constraints
from mcs.events.frames import FRAME_BYTES
from mcs.projections.proxy import Proxy

_encoder = msgspec.json.Encoder(order="sorted")


class SharedConstraints:
    """The large constraints that at least one proxy has.

    Attributes:
        by_digest: The single copy of each value.
    """

    def __init__(self) -> None:
        self.by_digest: dict[str, Constraints] = {}
        self._proxy_counts: Counter[str] = Counter()
        # The reports of a frame share one decoded object, so its digest is cached by identity. Each
        # entry keeps its object alive, because another object could otherwise get the same `id`.
        self._recent: dict[int, tuple[Constraints, str]] = {}
        self._recent_bytes = 0

    def share(self, proxy: Proxy) -> None:
        """Give a new proxy record the shared copy of its constraints, if they are large."""
        if digest := self._compute_digest(proxy.constraints):
            proxy.constraints = self.by_digest.setdefault(digest, proxy.constraints)
            proxy.constraints_digest = digest
            self._proxy_counts[digest] += 1

    def release(self, proxy: Proxy) -> None:
        """Record that a proxy record was dropped, and forget constraints that are now unused."""
        if digest := proxy.constraints_digest:
            self._proxy_counts[digest] -= 1
            if not self._proxy_counts[digest]:
                del self._proxy_counts[digest], self.by_digest[digest]

    def restore(self, stored: dict[str, Constraints], proxies: list[Proxy]) -> None:
        """Give the proxies of a snapshot their constraints, which the snapshot stores by digest."""
        # Compute the digests again, so that missing or altered constraints change the state digest.
        digests = {key: self._compute_digest(value) for key, value in stored.items()}
        for proxy in proxies:
            key = proxy.constraints_digest
            proxy.constraints_digest = digest = digests.get(key, "")
            if digest:
                proxy.constraints = self.by_digest[digest] = stored[key]
                self._proxy_counts[digest] += 1

    def _compute_digest(self, constraints: Constraints) -> str:
        """Return the digest of large constraints, or "" for other constraints."""
        if self._recent and (cached := self._recent.get(id(constraints))):
            return cached[1]
        encoded = _encoder.encode(constraints)
        if len(encoded) < LARGE_CONSTRAINTS_BYTES:
            return ""
        if self._recent_bytes > FRAME_BYTES:
            self._recent.clear()
            self._recent_bytes = 0
        digest = hashlib.blake2b(encoded, digest_size=32).hexdigest()
        self._recent[id(constraints)] = constraints, digest
        self._recent_bytes += len(encoded)
        return digest


def remove_shared_constraints(proxy: Proxy) -> Proxy:
    """Return a proxy as a snapshot stores it, without changing the argument."""
    if not proxy.constraints_digest:
        return proxy
    return msgspec.structs.replace(proxy, constraints=Constraints())
