"""An in-memory snapshot store that behaves like the NATS object store.

Several connections can share one `bucket`. To damage a snapshot, modify the bucket.
"""

from __future__ import annotations

import asyncio

from mcs.errors import BadSnapshot, Unavailable


class MemoryNameIndexStore:
    """An in-memory implementation of the `NameIndexStore` interface."""

    def __init__(self) -> None:
        self.shards: dict[int, bytes] = {}

    async def load(self, shard: int) -> bytes:
        """Return the content of a shard, or empty bytes if the shard does not exist."""
        return self.shards.get(shard, b"")

    async def save(self, shard: int, data: bytes) -> None:
        """Save or replace a shard."""
        self.shards[shard] = data

    async def clear(self) -> None:
        """Delete all shards."""
        self.shards.clear()


class MemorySnapshots:
    """An in-memory implementation of the `Snapshots` interface, backed by a dictionary.

    The dictionary is ordered from the oldest snapshot to the newest.
    """

    def __init__(self, bucket: dict[str, bytes] | None = None) -> None:
        self.bucket: dict[str, bytes] = {} if bucket is None else bucket
        self.name_index = MemoryNameIndexStore()
        self.connected = True

    def cut(self) -> None:
        """Simulate a broken connection, so that all requests fail until `mend` is called."""
        self.connected = False

    def mend(self) -> None:
        """Restore the simulated connection that `cut` broke."""
        self.connected = True

    async def names(self) -> list[str]:
        """Return the names of all snapshots, the most recently saved first."""
        await self._request()
        return list(reversed(self.bucket))

    async def load(self, name: str) -> bytes:
        """Return the content of a snapshot, or raise `BadSnapshot` if it does not exist."""
        await self._request()
        data = self.bucket.get(name)
        if data is None:
            raise BadSnapshot(f"there is no snapshot {name}")
        return data

    async def save(self, name: str, data: bytes) -> None:
        """Save or replace a snapshot, which makes it the newest one."""
        await self._request()
        self.bucket.pop(name, None)
        self.bucket[name] = data
        await self._request()

    async def delete(self, name: str) -> None:
        """Delete a snapshot if it exists."""
        await self._request()
        self.bucket.pop(name, None)

    async def _request(self) -> None:
        """Simulate a round trip, which yields to other tasks and fails if the connection is cut."""
        for _ in range(2):
            if not self.connected:
                raise Unavailable("not connected to the in-memory snapshot store")
            await asyncio.sleep(0)
