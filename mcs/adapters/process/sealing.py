"""Public-key encryption between agents, using HPKE (RFC 9180).

The cipher suite is X25519, HKDF-SHA256 and ChaCha20-Poly1305. The frames of the tunnel are
encrypted with AES-256-GCM or ChaCha20-Poly1305, under keys that HKDF-SHA256 derives.
"""

from __future__ import annotations

import base64
import binascii
import functools
import io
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
_TAG_BYTES: Final = 16
_NONCE_BYTES: Final = 12
# Up to this size, copying a message is cheaper than avoiding the copy.
_MAX_COPIED_BYTES: Final = 64 * 1024
# AES-GCM is safe only for a few hundred GiB with one key (RFC 8446, section 5.5). This many
# messages of up to 1 MiB hold at most 64 GiB.
MESSAGES_PER_AES_KEY: Final = 2**16


class HpkeEncryption:
    """An implementation of `mcs.ports.Sealing` that uses HPKE.

    Public keys are base64 strings of 44 characters.
    """

    def __init__(self) -> None:
        self._output = OutputBuffer()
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
            return AeadCipher(lambda _: chacha, self._output)
        root_key = _derive_key(secret, b"aes " + context)

        @functools.lru_cache(maxsize=2)
        def create_aes(key_number: int) -> AESGCM:
            return AESGCM(_derive_key(root_key, key_number.to_bytes(8)))

        return AeadCipher(lambda counter: create_aes(counter // MESSAGES_PER_AES_KEY), self._output)


def _derive_key(secret: bytes, context: bytes) -> bytes:
    return HKDF(SHA256(), _KEY_BYTES, salt=None, info=context).derive(secret)


class OutputBuffer:
    """Memory that all ciphers of a process reuse for decrypted messages."""

    def __init__(self) -> None:
        self._view = memoryview(bytearray())

    def take(self, size_bytes: int) -> memoryview:
        """Return writable memory, which is valid until the next call."""
        if size_bytes > len(self._view):
            self._view = memoryview(bytearray(size_bytes))
        return self._view[:size_bytes]


class AeadCipher:
    """An implementation of `mcs.ports.Cipher` that uses the counter as the nonce.

    Args:
        get_aead: Returns the algorithm with the key for a counter.
        output: The memory into which the cipher decrypts.
    """

    def __init__(
        self, get_aead: Callable[[int], AESGCM | ChaCha20Poly1305], output: OutputBuffer
    ) -> None:
        self._get_aead = get_aead
        self._output = output

    def encrypt(self, counter: int, data: bytes, header: bytes = b"") -> bytes:
        """Return `header`, followed by the encrypted `data`. Never use a counter twice."""
        aead, nonce = self._get_aead(counter), counter.to_bytes(_NONCE_BYTES)
        if len(data) <= _MAX_COPIED_BYTES:
            return header + aead.encrypt(nonce, data, None)
        # `BytesIO` returns its memory as `bytes` without copying it.
        message = io.BytesIO(header.ljust(len(header) + len(data) + _TAG_BYTES))
        aead.encrypt_into(nonce, data, None, message.getbuffer()[len(header) :])
        return message.getvalue()

    def decrypt(self, counter: int, encrypted: bytes | memoryview) -> memoryview:
        """Decrypt a message. The result is valid until the next call of any cipher.

        Raises:
            BadSeal: The key or the counter differs, or the message was modified.
        """
        output = self._output.take(max(0, len(encrypted) - _TAG_BYTES))
        nonce = counter.to_bytes(_NONCE_BYTES)
        try:
            self._get_aead(counter).decrypt_into(nonce, encrypted, None, output)
        except InvalidTag as error:
            raise BadSeal(
                "cannot decrypt the frame: it was modified, or belongs to another session"
            ) from error
        return output
