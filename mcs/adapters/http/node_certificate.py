"""The serving certificate of an agent's virtual nodes, and the PKCS #10 requests for it."""

from __future__ import annotations

import datetime as dt
import ipaddress
import ssl
import weakref
from typing import Final

from cryptography import x509
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from mcs.adapters.certificates import (
    SERVER_AUTH,
    build_subject,
    create_ca,
    encode_key_pem,
    get_renewal_time,
    issue_certificate,
    load_key_pair,
    to_alternative_name,
)
from mcs.adapters.http.server_tls import create_server_context, load_certificate
from mcs.errors import BadSettings

_SELF_SIGNED_LIFETIME: Final = dt.timedelta(days=3650)
# The standard signer requires this organization, and this prefix of the common name.
_SUBJECT: Final = x509.Name(
    [
        x509.NameAttribute(NameOID.ORGANIZATION_NAME, "system:nodes"),
        x509.NameAttribute(NameOID.COMMON_NAME, "system:node:mcs-agent"),
    ]
)
_PARSING_ERRORS: Final = (
    ValueError,
    UnsupportedAlgorithm,
    x509.DuplicateExtension,
    x509.ExtensionNotFound,
    x509.InvalidVersion,
    x509.UnsupportedGeneralNameType,
)


class NodeCertificate:
    """The serving certificate of an agent's virtual nodes, for the agent's IP address.

    The certificate is self-signed until the cluster's signer issues a replacement.
    """

    def __init__(self, address: str) -> None:
        self._address = address
        now = dt.datetime.now(dt.UTC)
        pair = issue_certificate(
            create_ca(f"mcs virtual nodes {now:%Y-%m-%d %H:%M:%S}", now, _SELF_SIGNED_LIFETIME),
            build_subject("mcs virtual node"),
            now,
            _SELF_SIGNED_LIFETIME,
            usages=[SERVER_AUTH],
            names=[to_alternative_name(address)],
        )
        self._chain, self._key = pair.to_certificate_pem(), pair.to_key_pem()
        self._requested_key = b""
        self._contexts = weakref.WeakSet[ssl.SSLContext]()

    def attach(self, context: ssl.SSLContext) -> None:
        """Make a TLS context present this certificate, and all of its renewals."""
        load_certificate(context, self._chain, self._key)
        self._contexts.add(context)

    def create_request(self) -> bytes:
        """Generate a private key, and return a certificate signing request for it, as PEM."""
        key = ec.generate_private_key(ec.SECP256R1())
        self._requested_key = encode_key_pem(key)
        return _build_request(self._address, key).public_bytes(serialization.Encoding.PEM)

    def install(self, chain: bytes) -> float:
        """Use a newly issued certificate for all new connections.

        `chain` must have been issued for the latest result of `create_request`.

        Returns:
            The Unix time at which the certificate is due for renewal.

        Raises:
            BadSettings: The chain is invalid. The previous certificate stays in use.
        """
        try:
            pair = load_key_pair(chain, self._requested_key)
            # A failed load can leave a context unusable, so try the chain in a new context first.
            for context in (create_server_context(), *self._contexts):
                load_certificate(context, chain, self._requested_key)
        except (OSError, ValueError) as error:
            raise BadSettings(f"cannot use the issued certificate: {error}") from error
        self._chain, self._key = chain, self._requested_key
        return get_renewal_time(pair.certificate).timestamp()


def parse_requested_address(request_pem: bytes) -> str:
    """Return the IP address in a certificate signing request.

    The result is "" unless the request has the form that `NodeCertificate` creates.

    The signer uses a different parser, which might find subject names that this parser overlooks.
    This function therefore builds the expected request for the address, and requires both requests
    to be identical except for their public keys.
    """
    try:
        request = x509.load_pem_x509_csr(request_pem)
        names = request.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
        (name,) = names.get_values_for_type(x509.IPAddress)
        address = str(ipaddress.ip_address(str(name)))
        expected = _build_request(address, ec.generate_private_key(ec.SECP256R1()))
        is_expected = _encode_without_key(request) == _encode_without_key(expected)
    except _PARSING_ERRORS:
        return ""
    is_only_block = request_pem == request.public_bytes(serialization.Encoding.PEM)
    return address if is_expected and is_only_block else ""


def _build_request(address: str, key: ec.EllipticCurvePrivateKey) -> x509.CertificateSigningRequest:
    names = x509.SubjectAlternativeName([to_alternative_name(address)])
    builder = x509.CertificateSigningRequestBuilder().subject_name(_SUBJECT)
    return builder.add_extension(names, critical=False).sign(key, hashes.SHA256())


def _encode_without_key(request: x509.CertificateSigningRequest) -> bytes:
    key = request.public_key().public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    return request.tbs_certrequest_bytes.replace(key, b"", 1)
