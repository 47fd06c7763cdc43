"""Deterministic fake encryption for reproducible simulations, which provides no security."""

from __future__ import annotations

import hashlib
import itertools
from typing import Final

from mcs.errors import BadSeal

_TAG_BYTES: Final = 16


class PlainSealing:
    """An insecure implementation of the `Sealing` port, whose keys are unique to `owner`."""

    def __init__(self, owner: str) -> None:
        self._owner = owner
        self._numbers = itertools.count(1)
        self._key = ""

    def renew(self) -> str:
        """Replace the key, and return the new one."""
        self._key = f"key-{self._owner}-{next(self._numbers)}"
        return self._key

    def seal(self, data: bytes, key: str, context: bytes) -> bytes:
        """Obfuscate `data` for `key`, and prepend a tag that also covers `context`."""
        if not key.startswith("key-"):
            raise BadSeal("not a public key")
        tag = hashlib.sha256(b"\0".join((key.encode(), context, data))).digest()[:_TAG_BYTES]
        return tag + _mask(data, key)

    def open(self, sealed: bytes, context: bytes) -> bytes:
        """Recover data that was sealed for the current key with the same `context`."""
        data = _mask(sealed[_TAG_BYTES:], self._key)
        if self.seal(data, self._key, context) != sealed:
            raise BadSeal("the message is not sealed to this process")
        return data


def _mask(data: bytes, key: str) -> bytes:
    """XOR `data` with a keystream to hide its text, so that a second call restores it."""
    mask = hashlib.shake_256(key.encode()).digest(len(data))
    masked = int.from_bytes(data) ^ int.from_bytes(mask)
    return masked.to_bytes(len(data))
