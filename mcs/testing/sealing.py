"""Deterministic fake encryption for reproducible simulations, which provides no security."""

from __future__ import annotations

import hashlib
import itertools
from typing import Final

from mcs.adapters.process.sealing import HpkeEncryption
from mcs.errors import BadSeal
from mcs.ports import Cipher

_TAG_BYTES: Final = 16


class PlainSealing:
    """A fake, insecure implementation of the `Sealing` encryption interface, for tests.

    Its keys are unique to `owner`.
    """

    def __init__(self, owner: str) -> None:
        self._owner = owner
        self._numbers = itertools.count(1)
        self._secret_numbers = itertools.count(1)
        self._key = ""

    def renew(self) -> str:
        """Replace the fake encryption key, and return the new key."""
        self._key = f"key-{self._owner}-{next(self._numbers)}"
        return self._key

    def seal(self, data: bytes, key: str, context: bytes) -> bytes:
        """Obfuscate `data` with `key`, and prepend a checksum of the key, `context` and `data`."""
        if not key.startswith("key-"):
            raise BadSeal("cannot encrypt the message: the recipient's key is not a public key")
        tag = hashlib.sha256(b"\0".join((key.encode(), context, data))).digest()[:_TAG_BYTES]
        return tag + _mask(data, key)

    def open(self, sealed: bytes, context: bytes) -> bytes:
        """Recover data that was sealed for the current key with the same `context`."""
        data = _mask(sealed[_TAG_BYTES:], self._key)
        if self.seal(data, self._key, context) != sealed:
            raise BadSeal("cannot decrypt the message: it is not sealed to this process")
        return data

    def generate_secret(self) -> bytes:
        """Return 32 predictable bytes, which differ for each call and each owner."""
        return hashlib.sha256(f"{self._owner}-{next(self._secret_numbers)}".encode()).digest()

    def create_cipher(self, secret: bytes, context: bytes, *, use_aes: bool = False) -> Cipher:
        """Return the real cipher, which needs no randomness."""
        return HpkeEncryption().create_cipher(secret, context, use_aes=use_aes)


def _mask(data: bytes, key: str) -> bytes:
    """XOR `data` with bytes derived from `key`, which both hides and restores the data."""
    mask = hashlib.shake_256(key.encode()).digest(len(data))
    masked = int.from_bytes(data) ^ int.from_bytes(mask)
    return masked.to_bytes(len(data))
