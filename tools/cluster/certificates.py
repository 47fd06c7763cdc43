"""Keys and certificates for a test control plane, valid for two days.

One CA signs the certificate of the API server and all client certificates. In a client certificate,
the common name is the user and the organizations are the groups.
"""

import datetime as dt
from dataclasses import dataclass
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from mcs.adapters.certificates import (
    CLIENT_AUTH,
    SERVER_AUTH,
    KeyPair,
    create_ca,
    encode_key_pem,
    issue_certificate,
    to_alternative_name,
)

_VALIDITY = dt.timedelta(days=2)


@dataclass(frozen=True, kw_only=True)
class CertificateFiles:
    """The paths of a certificate and its private key, both in PEM format."""

    certificate: Path
    key: Path


class Authority:
    """A certificate authority (CA) that writes all certificates and keys to one folder."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self._authority = create_ca("mcs test authority", _now(), _VALIDITY)
        self.pair = _write_pair(folder / "ca", self._authority)

    def server(self, file: str, names: list[str], addresses: list[str]) -> CertificateFiles:
        """Issue a server certificate for DNS names and IP addresses, saved as `<file>.crt`."""
        alternatives = [to_alternative_name(host) for host in (*names, *addresses)]
        return self._issue(file, _build_subject(names[0], ()), SERVER_AUTH, alternatives)

    def client(self, file: str, user: str, groups: tuple[str, ...] = ()) -> CertificateFiles:
        """Issue a client certificate for a user and its groups, saved as `<file>.crt`."""
        return self._issue(file, _build_subject(user, groups), CLIENT_AUTH, [])

    def _issue(
        self,
        file: str,
        name: x509.Name,
        usage: x509.ObjectIdentifier,
        alternatives: list[x509.GeneralName],
    ) -> CertificateFiles:
        issued = issue_certificate(
            self._authority, name, _now(), _VALIDITY, usages=[usage], names=alternatives
        )
        return _write_pair(self.folder / file, issued)


def create_signing_key(folder: Path) -> CertificateFiles:
    """Create the key pair that signs ServiceAccount tokens.

    The `certificate` field of the result is the path of the public key.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    public = folder / "service-accounts.pub"
    public.write_bytes(
        key.public_key().public_bytes(
            serialization.Encoding.PEM, serialization.PublicFormat.SubjectPublicKeyInfo
        )
    )
    return CertificateFiles(
        certificate=public, key=_write_key(folder / "service-accounts.key", encode_key_pem(key))
    )


def _now() -> dt.datetime:
    return dt.datetime.now(dt.UTC)


def _build_subject(common_name: str, organizations: tuple[str, ...]) -> x509.Name:
    attributes = [x509.NameAttribute(NameOID.ORGANIZATION_NAME, text) for text in organizations]
    return x509.Name([*attributes, x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _write_pair(base: Path, pair: KeyPair) -> CertificateFiles:
    path = base.with_suffix(".crt")
    path.write_bytes(pair.to_certificate_pem())
    return CertificateFiles(
        certificate=path, key=_write_key(base.with_suffix(".key"), pair.to_key_pem())
    )


def _write_key(path: Path, key: bytes) -> Path:
    path.touch(mode=0o600)
    path.write_bytes(key)
    return path
