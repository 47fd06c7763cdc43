"""Public-key encryption between agents, using HPKE (RFC 9180).

The cipher suite is X25519, HKDF-SHA256 and ChaCha20-Poly1305. The frames of the tunnel are
encrypted with ChaCha20-Poly1305 too, under keys that HKDF-SHA256 derives.
"""

from __future__ import annotations

import base64
import binascii
import secrets
from typing import Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey, X25519PublicKey
from cryptography.hazmat.primitives.ciphers.aead import ChaCha20Poly1305
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.hpke import AEAD, KDF, KEM, Suite
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from mcs.errors import BadSeal

_SUITE: Final = Suite(KEM.X25519, KDF.HKDF_SHA256, AEAD.CHACHA20_POLY1305)
_KEY_BYTES: Final = 32
_NONCE_BYTES: Final = 12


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

    def create_cipher(self, secret: bytes, context: bytes) -> ChaChaCipher:
        """Return a cipher whose key is derived from `secret` and `context`."""
        return ChaChaCipher(HKDF(SHA256(), _KEY_BYTES, salt=None, info=context).derive(secret))


class ChaChaCipher:
    """An implementation of `mcs.ports.Cipher` that uses the counter as the nonce."""

    def __init__(self, key: bytes) -> None:
        self._aead = ChaCha20Poly1305(key)

    def encrypt(self, counter: int, data: bytes) -> bytes:
        """Encrypt `data`. The caller must never use a counter twice."""
        return self._aead.encrypt(counter.to_bytes(_NONCE_BYTES), data, None)

    def decrypt(self, counter: int, encrypted: bytes | memoryview) -> bytes:
        """Decrypt a message that was encrypted with the same key and counter.

        Raises:
            BadSeal: The key or the counter differs, or the message was modified.
        """
        try:
            return self._aead.decrypt(counter.to_bytes(_NONCE_BYTES), encrypted, None)
        except InvalidTag as error:
            raise BadSeal(
                "cannot decrypt the frame: it was modified, or belongs to another session"
            ) from error
