"""Creation and inspection of X.509 certificates, for CAs, servers and clients."""

from __future__ import annotations

import datetime as dt
import ipaddress
from collections.abc import Iterable, Sequence
from typing import Final

import msgspec
from cryptography import x509
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

SERVER_AUTH: Final = ExtendedKeyUsageOID.SERVER_AUTH
CLIENT_AUTH: Final = ExtendedKeyUsageOID.CLIENT_AUTH

# Certificates are backdated so that machines with a slow clock accept them immediately.
_BACKDATING: Final = dt.timedelta(hours=1)


class KeyPair(msgspec.Struct, frozen=True):
    """A certificate and its private key."""

    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey

    def to_certificate_pem(self) -> bytes:
        """Return the certificate in PEM format."""
        return encode_certificate_pem(self.certificate)

    def to_key_pem(self) -> bytes:
        """Return the private key in unencrypted PEM format."""
        return encode_key_pem(self.key)


def create_ca(name: str, now: dt.datetime, lifetime: dt.timedelta) -> KeyPair:
    """Create a self-signed certificate authority (CA).

    Args:
        name: The common name of the CA. It must be unique, because clients look up a CA by name.
        now: The current time.
        lifetime: How long the CA certificate is valid.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    subject = build_subject(name)
    builder = (
        _create_builder(subject, subject, key, now, lifetime)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_build_key_usage(is_ca=True), critical=True)
    )
    builder = _add_key_identifiers(builder, key, key)
    return KeyPair(builder.sign(key, hashes.SHA256()), key)


def issue_certificate(
    ca: KeyPair,
    subject: x509.Name,
    now: dt.datetime,
    lifetime: dt.timedelta,
    *,
    usages: Iterable[x509.ObjectIdentifier],
    names: Sequence[x509.GeneralName] = (),
) -> KeyPair:
    """Create a private key and a certificate for it that is signed by a CA.

    Args:
        ca: The CA that signs the certificate.
        subject: The subject of the certificate.
        now: The current time.
        lifetime: How long the certificate is valid.
        usages: The extended key usages: `SERVER_AUTH`, `CLIENT_AUTH` or both.
        names: The subject alternative names.
    """
    key = ec.generate_private_key(ec.SECP256R1())
    builder = (
        _create_builder(subject, ca.certificate.subject, key, now, lifetime)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_build_key_usage(is_ca=False), critical=True)
        .add_extension(x509.ExtendedKeyUsage(usages), critical=False)
    )
    builder = _add_key_identifiers(builder, key, ca.key)
    if names:
        builder = builder.add_extension(x509.SubjectAlternativeName(names), critical=False)
    return KeyPair(builder.sign(ca.key, hashes.SHA256()), key)


def load_key_pair(certificate: bytes, key: bytes) -> KeyPair:
    """Load a certificate and its private key from PEM data.

    Raises:
        ValueError: The data is not valid PEM, or the key does not match the certificate.
    """
    parsed = x509.load_pem_x509_certificate(certificate)
    private_key = serialization.load_pem_private_key(key, password=None)
    if (
        not isinstance(private_key, ec.EllipticCurvePrivateKey)
        or parsed.public_key() != private_key.public_key()
    ):
        raise ValueError("the private key does not match the certificate")
    return KeyPair(parsed, private_key)


def build_subject(common_name: str) -> x509.Name:
    """Return an X.509 subject that consists only of the given common name."""
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def to_alternative_name(host: str) -> x509.GeneralName:
    """Convert a DNS name or an IP address to a subject alternative name."""
    try:
        return x509.IPAddress(ipaddress.ip_address(host))
    except ValueError:
        return x509.DNSName(host)


def list_certificate_hosts(certificate: x509.Certificate) -> list[str]:
    """Return the DNS names and IP addresses that a server certificate is valid for, sorted."""
    names = get_alternative_names(certificate)
    return sorted(
        [
            *names.get_values_for_type(x509.DNSName),
            *map(str, names.get_values_for_type(x509.IPAddress)),
        ]
    )


def get_alternative_names(certificate: x509.Certificate) -> x509.SubjectAlternativeName:
    """Return the subject alternative names of a certificate, which may be empty."""
    try:
        return certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return x509.SubjectAlternativeName([])


def allows_server_auth(certificate: x509.Certificate) -> bool:
    """Return whether the extended key usages of a certificate include `SERVER_AUTH`."""
    try:
        usages = certificate.extensions.get_extension_for_class(x509.ExtendedKeyUsage)
    except x509.ExtensionNotFound:
        return False
    return SERVER_AUTH in usages.value


def is_issued_by(certificate: x509.Certificate, ca: x509.Certificate) -> bool:
    """Return whether the certificate was signed by the given CA."""
    try:
        certificate.verify_directly_issued_by(ca)
    except (ValueError, TypeError, InvalidSignature):
        return False
    return True


def get_issue_time(certificate: x509.Certificate) -> dt.datetime:
    """Return the time at which mcs issued a certificate, which is later than its `notBefore`."""
    return certificate.not_valid_before_utc + _BACKDATING


def is_due_for_renewal(certificate: x509.Certificate, now: dt.datetime) -> bool:
    """Return whether the renewal time of a certificate has come."""
    return now >= get_renewal_time(certificate)


def get_renewal_time(certificate: x509.Certificate) -> dt.datetime:
    """Return the time at which two thirds of the certificate's lifetime have passed."""
    start, end = certificate.not_valid_before_utc, certificate.not_valid_after_utc
    return start + (end - start) * 2 / 3


def get_days_until_expiry(certificate_pem: bytes) -> float:
    """Return the number of days until a PEM certificate expires, or 0 if it is unreadable."""
    try:
        end = x509.load_pem_x509_certificate(certificate_pem).not_valid_after_utc
    except ValueError:
        return 0.0
    return (end - dt.datetime.now(dt.UTC)) / dt.timedelta(days=1)


def encode_certificate_pem(certificate: x509.Certificate) -> bytes:
    """Return a certificate in PEM format."""
    return certificate.public_bytes(serialization.Encoding.PEM)


def encode_key_pem(key: ec.EllipticCurvePrivateKey) -> bytes:
    """Return a private key in unencrypted PEM format."""
    return key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.NoEncryption(),
    )


def _create_builder(
    subject: x509.Name,
    issuer: x509.Name,
    key: ec.EllipticCurvePrivateKey,
    now: dt.datetime,
    lifetime: dt.timedelta,
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - _BACKDATING)
        .not_valid_after(now + lifetime)
    )


def _add_key_identifiers(
    builder: x509.CertificateBuilder,
    key: ec.EllipticCurvePrivateKey,
    signer: ec.EllipticCurvePrivateKey,
) -> x509.CertificateBuilder:
    """Add the subject and authority key identifiers to a certificate.

    Strict TLS clients reject a certificate that lacks them (RFC 5280, section 4.2.1).
    """
    subject_key_id = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
    authority_key_id = x509.AuthorityKeyIdentifier.from_issuer_public_key(signer.public_key())
    return builder.add_extension(subject_key_id, critical=False).add_extension(
        authority_key_id, critical=False
    )


def _build_key_usage(*, is_ca: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not is_ca,
        content_commitment=False,
        key_encipherment=False,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=is_ca,
        crl_sign=is_ca,
        encipher_only=False,
        decipher_only=False,
    )
