"""Deduplication of observations, so that an object is published only when it has changed.

The filter is reset at the start of a resync, so that every object is published again.
"""

from __future__ import annotations

import hashlib
from typing import Final

import msgspec

from mcs.agent.observer.publisher import ObservationPublisher
from mcs.agent.observer.throttle import PerKeyRateLimiter
from mcs.events.observations import Observation

_encoder: Final = msgspec.json.Encoder()
# The length of the digest that is used to detect whether an event has changed. Each event is
# compared only with the previous event about the same object, so a collision is unlikely even with
# 8 bytes.
_DIGEST_BYTES: Final = 8


def _fingerprint(event: Observation) -> bytes:
    """Return a short digest of an event."""
    return hashlib.blake2b(_encoder.encode(event), digest_size=_DIGEST_BYTES).digest()


class ObservationChangeFilter:
    """A filter for one channel that drops unchanged observations and throttles frequent ones.

    For each key it stores two digests, one of the last event and one of that event without its
    volatile fields. The events themselves would take too much memory.
    """

    def __init__(
        self, publisher: ObservationPublisher, channel: str, throttle: PerKeyRateLimiter
    ) -> None:
        self.channel = channel
        self._publisher = publisher
        self._throttle = throttle
        self._published: dict[str, tuple[bytes, bytes]] = {}

    def reset(self) -> None:
        """Forget all published events at the start of a resync."""
        self._published.clear()

    def publish_if_changed(
        self,
        key: str,
        event: Observation,
        stable_fields: Observation | None = None,
        *,
        urgent: bool = False,
    ) -> bool:
        """Publish an event and return True, or return False if it is unchanged or throttled.

        Args:
            key: Identifies the observed object.
            event: The current observation of the object.
            stable_fields: The event without the fields that some controllers update constantly. If
                only those fields have changed, the event is throttled.
            urgent: Whether to bypass the throttle.
        """
        full_digest, previous = _fingerprint(event), self._published.get(key, (b"", b""))
        if full_digest == previous[0]:
            return False
        stable_digest = _fingerprint(stable_fields or event)
        if stable_digest == previous[1] and not urgent and not self._throttle.try_acquire(key):
            return False
        self._published[key] = full_digest, stable_digest
        self._publisher.offer(self.channel, event)
        return True

    def forget(self, key: str, final_event: Observation | None = None) -> None:
        """Forget a deleted object, and publish `final_event` if the object was published before.

        An object that the current resync has not published needs no final event. Readers drop it
        when the resync completes.
        """
        self._throttle.forget(key)
        if self._published.pop(key, None) is not None and final_event is not None:
            self._publisher.offer(self.channel, final_event)

    def was_published(self, key: str) -> bool:
        """Return whether an event with this key was published since the last reset."""
        return key in self._published
