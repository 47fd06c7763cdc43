"""An incremental digest of a table: the sum of one hash for each entry, modulo 2^128.

``touch`` marks a changed entry. At the end of a cycle, ``settle`` subtracts the old hashes of the
marked entries and adds the new ones. The sum does not depend on the order of changes, so a replay
from a snapshot has the same digest as one of the whole log.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from typing import Final, Generic, TypeVar

import msgspec

from mcs.projections.added_fields import has_added_fields, omit_added_defaults

K = TypeVar("K")
_MODULUS: Final = 1 << 128
_encoder = msgspec.json.Encoder(order="sorted")
_fresh = hashlib.blake2b(digest_size=16)
_number = int.from_bytes  # each lookup of a class method makes an object


class Digest(Generic[K]):
    """Digest of a table with keys ``K`` whose entries msgspec can encode."""

    def __init__(self) -> None:
        self._hashes: dict[K, int] = {}
        self._marked: dict[K, None] = {}
        self._total = 0

    def touch(self, key: K) -> None:
        """Mark an entry that was added, changed or removed."""
        self._marked[key] = None

    def remove(self, key: K) -> None:
        """Mark an entry that was removed.

        Agents never settle their digests. A key that was never hashed is therefore dropped at
        once, or its mark would stay in memory for ever.
        """
        if key in self._hashes:
            self._marked[key] = None
        else:
            self._marked.pop(key, None)

    def settle(self, read: Callable[[K], object | None]) -> str:
        """The digest now. ``read`` returns the entry of a key, None if it was removed."""
        total, hashes, encoded = self._total, self._hashes, bytearray()
        # The entries of a table have one type. As long as it has no added fields, they are
        # encoded as they are.
        plain_type: type | None = None
        for key in self._marked:
            if key in hashes:
                total -= hashes.pop(key)
            entry = read(key)
            if entry is not None:
                if type(entry) is not plain_type:
                    entry_type: type = type(entry)
                    if has_added_fields(entry_type):
                        entry = omit_added_defaults(entry)
                    else:
                        plain_type = entry_type
                _encoder.encode_into((key, entry), encoded)
                hashed = _fresh.copy()  # faster than a new one
                hashed.update(encoded)
                hashes[key] = value = _number(hashed.digest())
                total += value
        self._marked.clear()
        self._total = total % _MODULUS
        return f"{self._total:032x}"


def combine(*digests: str) -> str:
    """One digest of several, in order."""
    return hashlib.blake2b("\n".join(digests).encode(), digest_size=16).hexdigest()
