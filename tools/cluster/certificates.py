"""Creates the keys and certificates of one control plane, valid for two days.

One authority signs everything: the API server's certificate, and client certificates, whose common
name is the user and whose organisations are the groups.
"""

import datetime as dt
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from mcs.adapters.certificates import (
    CLIENT,
    SERVER,
    KeyPair,
    host_name,
    issue,
    key_pem,
    new_authority,
)

_VALIDITY = dt.timedelta(days=2)


@dataclass(frozen=True, kw_only=True)
class Pair:
    """A certificate and its key, as PEM files."""

    certificate: Path
    key: Path


class Authority:
    """A certificate authority that writes its files into one folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._authority = new_authority("mcs test authority", _now(), _VALIDITY)
        self.pair = _write(folder / "ca", self._authority)

    def server(self, file: str, names: list[str], addresses: list[str]) -> Pair:
        """A server certificate for these names and IP addresses."""
        alternatives = [host_name(host) for host in (*names, *addresses)]
        return self._issue(file, _name(names[0], ()), SERVER, alternatives)

    def client(self, file: str, user: str, groups: tuple[str, ...] = ()) -> Pair:
        """A client certificate for this user, in these groups."""
        return self._issue(file, _name(user, groups), CLIENT, [])

    def _issue(
        self,
        file: str,
        name: x509.Name,
        usage: x509.ObjectIdentifier,
        alternatives: list[x509.GeneralName],
    ) -> Pair:
        made = issue(self._authority, name, _now(), _VALIDITY, usages=[usage], names=alternatives)
        return _write(self.folder / file, made)


def signing_key(folder: Path) -> Pair:
    """The key pair that signs service-account tokens; the "certificate" is the public key."""
    key = ec.generate_private_key(ec.SECP256R1())
    public = folder / "service-accounts.pub"
    public.write_bytes(
        key.public_key().public_bytes(
            serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
        )
    )
    return Pair(certificate=public, key=_write_key(folder / "service-accounts.key", key_pem(key)))


def _now() -> dt.datetime:
    return dt.datetime.now(dt.UTC)


def _name(common_name: str, organisations: tuple[str, ...]) -> x509.Name:
    attributes = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, text) for text in organisations]
    return x509.Name([*attributes, x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _write(base: Path, pair: KeyPair) -> Pair:
    path = base.with_suffix(".crt")
    path.write_bytes(pair.certificate_pem())
    return Pair(certificate=path, key=_write_key(base.with_suffix(".key"), pair.key_pem()))


def _write_key(path: Path, key: bytes) -> Path:
    path.touch(mode=0o600)
    path.write_bytes(key)
    return path
