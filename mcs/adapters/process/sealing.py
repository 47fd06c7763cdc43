"""Public-key encryption between agents, using HPKE (RFC 9180).

The cipher suite is X25519, HKDF-SHA256 and ChaCha20-Poly1305. The frames of the tunnel are
encrypted with AES-256-GCM or ChaCha20-Poly1305, under keys that HKDF-SHA256 derives.
"""

from __future__ import annotations

import base64
import binascii
import functools
import secrets
from collections.abc import Callable
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import AESGCM, ChaCha20Poly1305
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.hpke import AEAD, KDF, KEM, Suite
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from mcs.errors import BadSeal

_SUITE: Final = Suite(KEM.X25519, KDF.HKDF_SHA256, AEAD.CHACHA20_POLY1305)
_KEY_BYTES: Final = 32
_NONCE_BYTES: Final = 12
# AES-GCM is safe only for a few hundred GiB with one key (RFC 8446, section 5.5). This many
# messages of up to 1 MiB hold at most 64 GiB.
MESSAGES_PER_AES_KEY: Final = 2**16


class HpkeEncryption:
    """An implementation of `mcs.ports.Sealing` that uses HPKE.

    Public keys are base64 strings of 44 characters.
    """

    def __init__(self) -> None:
        self._private = X25519PrivateKey.generate()

    def renew(self) -> str:
        """Generate a new key pair, and return its public key."""
        self._private = X25519PrivateKey.generate()
        return base64.b64encode(self._private.public_key().public_bytes_raw()).decode()

    def seal(self, data: bytes, key: str, context: bytes) -> bytes:
        """Encrypt data for the owner of a public key. Decryption requires the same `context`.

        Raises:
            BadSeal: `key` is not a valid public key.
        """
        try:
            public = X25519PublicKey.from_public_bytes(base64.b64decode(key, validate=True))
            return _SUITE.encrypt(data, public, info=context)
        except (binascii.Error, ValueError) as error:
            raise BadSeal(
                "cannot encrypt the message: the recipient's key is not a public key"
            ) from error

    def open(self, sealed: bytes, context: bytes) -> bytes:
        """Decrypt data that `seal` encrypted for the current public key with the same `context`.

        Raises:
            BadSeal: The key or the context does not match, or the data was modified.
        """
        try:
            return _SUITE.decrypt(sealed, self._private, info=context)
        except (InvalidTag, ValueError) as error:
            raise BadSeal(
                "cannot decrypt the message: it was modified, or is not encrypted for this process"
            ) from error

    def generate_secret(self) -> bytes:
        """Return 32 random bytes."""
        return secrets.token_bytes(_KEY_BYTES)

    def create_cipher(self, secret: bytes, context: bytes, *, use_aes: bool = False) -> AeadCipher:
        """Return a ChaCha20-Poly1305 or AES-GCM cipher, keyed with `secret` and `context`."""
        if not use_aes:
            chacha = ChaCha20Poly1305(_derive_key(secret, context))
            return AeadCipher(lambda _: chacha)
        root_key = _derive_key(secret, b"aes " + context)

        @functools.lru_cache(maxsize=2)
        def create_aes(key_number: int) -> AESGCM:
            return AESGCM(_derive_key(root_key, key_number.to_bytes(8)))

        return AeadCipher(lambda counter: create_aes(counter // MESSAGES_PER_AES_KEY))


def _derive_key(secret: bytes, context: bytes) -> bytes:
    return HKDF(SHA256(), _KEY_BYTES, salt=None, info=context).derive(secret)


class AeadCipher:
    """An implementation of `mcs.ports.Cipher` that uses the counter as the nonce.

    Args:
        get_aead: Returns the algorithm with the key for a counter.
    """

    def __init__(self, get_aead: Callable[[int], AESGCM | ChaCha20Poly1305]) -> None:
        self._get_aead = get_aead

    def encrypt(self, counter: int, data: bytes) -> bytes:
        """Encrypt `data`. The caller must never use a counter twice."""
        return self._get_aead(counter).encrypt(counter.to_bytes(_NONCE_BYTES), data, None)

    def decrypt(self, counter: int, encrypted: bytes | memoryview) -> bytes:
        """Decrypt a message that was encrypted with the same key and counter.

        Raises:
            BadSeal: The key or the counter differs, or the message was modified.
        """
        try:
            return self._get_aead(counter).decrypt(counter.to_bytes(_NONCE_BYTES), encrypted, None)
        except InvalidTag as error:
            raise BadSeal(
                "cannot decrypt the frame: it was modified, or belongs to another session"
            ) from error
