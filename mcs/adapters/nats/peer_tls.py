"""Mutual TLS 1.3 between clusters, with the certificates that they also use for NATS."""

from __future__ import annotations

import logging
import secrets
import ssl
from pathlib import Path
from typing import Final

from cryptography import x509

from mcs.adapters.certificates import allows_server_auth, get_alternative_names
from mcs.adapters.nats.credentials import NatsCredentials
from mcs.deployment.nats_accounts import NatsRole, parse_nats_member
from mcs.errors import BadSeal

_SECRET_BYTES: Final = 32

_logger = logging.getLogger(__name__)


class CertificateFiles:
    """A `ClusterCertificate` that reloads its files when the certificate is renewed."""

    def __init__(self, credentials: NatsCredentials) -> None:
        self._credentials = credentials
        self._loaded_pem: bytes | None = None
        self._has_warned = False
        self._load()

    def can_serve(self) -> bool:
        """Return whether the current certificate is valid for a TLS server, too."""
        self._reload()
        return self._can_serve

    def start_exchange(self, peer_cluster: str, *, is_server: bool) -> MemoryTlsExchange:
        """Start a handshake that accepts only a certificate of `peer_cluster`."""
        self._reload()
        return MemoryTlsExchange(self._server if is_server else self._client, peer_cluster)

    def _reload(self) -> None:
        try:
            self._load()
        except (OSError, ValueError) as error:
            # The certificate and its key may be replaced one after the other.
            if not self._has_warned:
                path = self._credentials.tls_cert
                _logger.warning("cannot load %s, so its last version stays in use: %s", path, error)
            self._has_warned = True
        else:
            self._has_warned = False

    def _load(self) -> None:
        pem = Path(self._credentials.tls_cert).read_bytes()
        if pem != self._loaded_pem:
            certificate = x509.load_pem_x509_certificate(pem)
            self._client, self._server = (
                self._create_context(is_server=False),
                self._create_context(is_server=True),
            )
            self._can_serve, self._loaded_pem = allows_server_auth(certificate), pem

    def _create_context(self, *, is_server: bool) -> ssl.SSLContext:
        files = self._credentials
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER if is_server else ssl.PROTOCOL_TLS_CLIENT)
        context.minimum_version = ssl.TLSVersion.TLSv1_3
        # A cluster's DNS name contains a random ID, so `MemoryTlsExchange` checks the name.
        context.check_hostname = False
        context.verify_mode = ssl.CERT_REQUIRED
        context.load_verify_locations(files.tls_ca)
        context.load_cert_chain(files.tls_cert, files.tls_key or None)
        if is_server:
            context.num_tickets = 0
        return context


class MemoryTlsExchange:
    """A `TlsExchange`. The client sends the secret, because `ssl` cannot export key material."""

    def __init__(self, context: ssl.SSLContext, peer_cluster: str) -> None:
        self.secret = b""
        self._peer_cluster = peer_cluster
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        is_server = context.protocol == ssl.PROTOCOL_TLS_SERVER
        self._tls = context.wrap_bio(self._incoming, self._outgoing, server_side=is_server)

    def advance(self, received: bytes) -> bytes:
        """Process the peer's bytes, and return the bytes to send.

        Raises:
            BadSeal: The bytes are invalid, or the peer lacks a valid certificate of its cluster.
        """
        self._incoming.write(received)
        try:
            self._tls.do_handshake()
            self._check_peer_name()
            self.secret = self.secret or self._transfer_secret()
        except ssl.SSLWantReadError:
            pass
        except ssl.SSLCertVerificationError as error:
            raise BadSeal(f"its certificate is invalid ({error.verify_message})") from error
        except ssl.SSLError as error:
            raise BadSeal(f"its TLS message is invalid ({error.reason})") from error
        return self._outgoing.read()

    def _check_peer_name(self) -> None:
        certificate = x509.load_der_x509_certificate(self._tls.getpeercert(binary_form=True) or b"")
        if _get_cluster_name(certificate) != self._peer_cluster:
            raise BadSeal(f"its certificate was not issued for cluster {self._peer_cluster}")

    def _transfer_secret(self) -> bytes:
        if self._tls.server_side:
            return self._tls.read(_SECRET_BYTES)
        self._tls.write(secret := secrets.token_bytes(_SECRET_BYTES))
        return secret


def load_cluster_certificate(credentials: NatsCredentials) -> CertificateFiles | None:
    """Load the certificate that `mcs nats` issued for a cluster. Return None for other logins."""
    if not (credentials.tls_ca and credentials.tls_cert):
        return None
    certificate = x509.load_pem_x509_certificate(Path(credentials.tls_cert).read_bytes())
    return CertificateFiles(credentials) if _get_cluster_name(certificate) else None


def _get_cluster_name(certificate: x509.Certificate) -> str | None:
    names = get_alternative_names(certificate).get_values_for_type(x509.DNSName)
    # The same CA signs the NATS server's certificate, whose host names could imitate a cluster's
    # name. That certificate always has several names, while a member's certificate has exactly one.
    member = parse_nats_member(names[0]) if len(names) == 1 else None
    return member.name if member and member.role is NatsRole.CLUSTER else None
