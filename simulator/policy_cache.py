"""The cache from which the admission policies of an API server read pods and Namespaces.

The hold policies of mcs read from this cache, so a hold begins and ends with a delay.
"""

from __future__ import annotations

from random import Random

from mcs.kubernetes.kinds import NAMESPACES, PODS
from mcs.ports import Clock, WatchEventType
from mcs.testing.api_server import Json


class PolicyCache:
    """A cache that lags behind the store by up to `max_delay_s` seconds.

    Each read has its own delay, because each request can reach another replica of the API server.
    """

    def __init__(self, clock: Clock, random: Random, max_delay_s: float) -> None:
        self._clock, self._random, self._max_delay_s = clock, random, max_delay_s
        # The versions of each object and the times at which they were stored, by uid.
        self._versions: dict[str, list[tuple[float, Json]]] = {}

    def on_write(
        self, _change: WatchEventType, resource: str, new: Json, _old: Json | None
    ) -> None:
        """Record a new version of a pod or a Namespace."""
        if resource in {PODS.path(), NAMESPACES.path()}:
            versions = self._versions.setdefault(new["metadata"]["uid"], [])
            versions.append((self._clock.monotonic(), new))

    def read(self, stored: Json) -> Json:
        """Return the version of an object that the cache currently has."""
        versions = self._versions.get(stored["metadata"]["uid"], [(0.0, stored)])
        until_s = self._clock.monotonic() - self._random.uniform(0, self._max_delay_s)
        return next((each for at_s, each in reversed(versions) if at_s <= until_s), versions[0][1])
