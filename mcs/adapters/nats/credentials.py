"""Authentication to NATS with credentials files, nkeys, passwords or TLS certificates.

An nkey is an Ed25519 seed in base32. mcs signs with `cryptography`, which it needs anyway, and so
avoids depending on the `nkeys` package and libsodium. The formats are described in NATS ADR-14
(JWTs and credentials files) and in the README of nkeys (prefix bytes).
"""

from __future__ import annotations

import base64
import binascii
import re
import ssl
from pathlib import Path
from typing import Any

import msgspec
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

from mcs.adapters.certificates import get_alternative_names
from mcs.adapters.nats.tls import load_tls_context
from mcs.deployment.nats_accounts import NatsMember, parse_nats_member
from mcs.errors import BadSettings

# In base32, this prefix byte makes a user's public key start with the letter U.
_USER_PREFIX = 20 << 3
# A decoded seed has two prefix bytes, the 32 bytes of the key, and a checksum.
_SEED_BYTES = slice(2, 34)


class NatsCredentials(msgspec.Struct, frozen=True, kw_only=True):
    """The credentials and TLS files for a NATS connection. Empty fields are not used.

    At most one of `creds_file`, `nkey_file` and `user` may be set.
    """

    creds_file: str = ""
    nkey_file: str = ""
    user: str = ""
    password: str = ""
    tls_ca: str = ""
    tls_cert: str = ""
    tls_key: str = ""


def build_connect_options(credentials: NatsCredentials) -> tuple[dict[str, Any], str]:
    """Return the connection options for nats-py, and the public nkey if `nkey_file` is set.

    The files are read immediately, so that an invalid file fails before the first connection
    attempt.

    Raises:
        BadSettings: A file is unreadable or invalid, or more than one kind of credentials is set.
    """
    if sum(map(bool, (credentials.creds_file, credentials.nkey_file, credentials.user))) > 1:
        raise BadSettings("use only one of --nats-creds, --nats-nkey and --nats-user")
    options: dict[str, Any] = {}
    public = ""
    if credentials.creds_file:
        jwt, seed = _read_creds(credentials.creds_file)
        key = _decode_seed(seed, credentials.creds_file)
        options["user_jwt_cb"] = lambda: bytearray(jwt.encode())
        options["signature_cb"] = lambda nonce: base64.b64encode(key.sign(nonce.encode()))
    elif credentials.nkey_file:
        key = _decode_seed(_read_text(credentials.nkey_file).strip(), credentials.nkey_file)
        public = _encode_public_key(key)
        options["signature_cb"] = lambda nonce: base64.b64encode(key.sign(nonce.encode()))
    elif credentials.user:
        options["user"] = credentials.user
        options["password"] = credentials.password
    if credentials.tls_ca or credentials.tls_cert:
        options["tls"] = reload_tls_context(credentials)
    return options, public


def reload_tls_context(credentials: NatsCredentials) -> ssl.SSLContext:
    """Create a TLS context from the current content of the certificate files.

    Raises:
        BadSettings: A file cannot be loaded, or the certificate has expired.
    """
    return load_tls_context(credentials.tls_ca, credentials.tls_cert, credentials.tls_key)


def read_nats_user_from_certificate(certificate_path: str) -> NatsMember | None:
    """Return the NATS user (role and name) that a client certificate file identifies.

    The result is None if the path is empty or if `mcs nats` did not issue the certificate.
    """
    if not certificate_path:
        return None
    names = get_alternative_names(
        x509.load_pem_x509_certificate(Path(certificate_path).read_bytes())
    )
    members = map(parse_nats_member, names.get_values_for_type(x509.DNSName))
    return next(filter(None, members), None)


def redact_url(url: str) -> str:
    """Return a URL without its user name and password, for use in messages."""
    return re.sub(r"//[^/@,]*@", "//", url)


def _read_creds(path: str) -> tuple[str, str]:
    text = _read_text(path)
    jwt = re.search(r"BEGIN NATS USER JWT-+\s*([\w.-]+)\s", text)
    seed = re.search(r"BEGIN USER NKEY SEED-+\s*(\w+)\s", text)
    if jwt is None or seed is None:
        raise BadSettings(
            f"{path} is not a NATS credentials file: expected a user JWT and an nkey seed"
        )
    return jwt[1], seed[1]


def _decode_seed(seed: str, path: str) -> Ed25519PrivateKey:
    try:
        raw = base64.b32decode(seed + "=" * (-len(seed) % 8))
        return Ed25519PrivateKey.from_private_bytes(raw[_SEED_BYTES])
    except ValueError:
        raise BadSettings(
            f"{path} does not contain a valid nkey seed, which starts with SU"
        ) from None


def _encode_public_key(key: Ed25519PrivateKey) -> str:
    body = bytes([_USER_PREFIX]) + key.public_key().public_bytes_raw()
    checksum = binascii.crc_hqx(body, 0).to_bytes(2, "little")
    return base64.b32encode(body + checksum).decode().rstrip("=")


def _read_text(path: str) -> str:
    try:
        return Path(path).read_text()
    except (OSError, UnicodeDecodeError) as error:
        raise BadSettings(f"cannot read {path}: {error}") from error
