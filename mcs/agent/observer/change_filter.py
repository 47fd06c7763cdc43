"""Publishes an observation on one channel only if it differs from the last one about its subject.

At the beginning of a resync the filter is reset, so that everything is published again.
"""

from __future__ import annotations

import hashlib
from typing import Final

import msgspec

from mcs.agent.observer.publisher import Publisher
from mcs.agent.observer.throttle import Throttle
from mcs.events.observations import Observation

_encoder: Final = msgspec.json.Encoder()
_DIGEST_BYTES: Final = 8  # an event is compared with its own predecessor only


def _fingerprint(event: Observation) -> bytes:
    """A short digest of an event."""
    return hashlib.blake2b(_encoder.encode(event), digest_size=_DIGEST_BYTES).digest()


class ChangeFilter:
    """Remembers, for each key, a digest of the last event, and one of its lasting part: manifests
    and statuses are large.
    """

    def __init__(self, publisher: Publisher, channel: str, throttle: Throttle) -> None:
        self.channel = channel
        self._publisher = publisher
        self._throttle = throttle
        self._published: dict[str, tuple[bytes, bytes]] = {}

    def reset(self) -> None:
        """Forget what was published: a resync begins."""
        self._published.clear()

    def publish(
        self,
        key: str,
        event: Observation,
        lasting: Observation | None = None,
        *,
        urgent: bool = False,
    ) -> bool:
        """Publish ``event``, unless it equals the last one of ``key``; returns whether it did.
        ``lasting``: without what some programs write all the time. If only that has changed, it is
        throttled, unless it is ``urgent``.
        """
        whole, known = _fingerprint(event), self._published.get(key, (b"", b""))
        if whole == known[0]:
            return False
        part = _fingerprint(lasting or event)
        if part == known[1] and not urgent and not self._throttle.allows(key):
            return False
        self._published[key] = whole, part
        self._publisher.offer(self.channel, event)
        return True

    def forget(self, key: str, last: Observation | None = None) -> None:
        """Forget ``key``, and publish ``last`` if an observation of it was published. If none
        was, readers drop ``key`` by themselves when the resync completes.
        """
        self._throttle.forget(key)
        if self._published.pop(key, None) is not None and last is not None:
            self._publisher.offer(self.channel, last)

    def has(self, key: str) -> bool:
        """Whether anything was published of ``key`` since the last reset."""
        return key in self._published
