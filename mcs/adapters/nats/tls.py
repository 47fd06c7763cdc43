"""TLS for NATS connections: loading the client certificate, and explaining failed handshakes."""

from __future__ import annotations

import datetime as dt
import logging
import ssl
from pathlib import Path
from typing import Final

from cryptography import x509

from mcs.adapters.client_tls import create_client_context
from mcs.errors import BadSettings

logger = logging.getLogger(__name__)

EXPIRES_SOON: Final = dt.timedelta(days=30)

# These are OpenSSL's verification error codes (X509_V_ERR_*) for an expired certificate, and for a
# host name or IP address mismatch.
_EXPIRED: Final = 10
_HOST_MISMATCH: Final = {62, 64}


def load_tls_context(ca: str, certificate: str, key: str) -> ssl.SSLContext:
    """Create a client TLS context from the paths of PEM files. Each path may be empty.

    Raises:
        BadSettings: A file cannot be loaded, or the certificate has expired.
    """
    try:
        context = create_client_context(ca or None)
        if certificate:
            context.load_cert_chain(certificate, key or None)
    except (OSError, ssl.SSLError) as error:
        files = ", ".join(filter(None, (ca, certificate, key)))
        raise BadSettings(f"cannot load the TLS files {files}: {error}") from error
    if certificate:
        _check_expiry(certificate)
    return context


def read_certificate_expiry(certificate: str) -> dt.datetime:
    """Return the time at which the certificate in a PEM file expires."""
    return x509.load_pem_x509_certificate(Path(certificate).read_bytes()).not_valid_after_utc


def explain_tls_error(error: ssl.SSLError, url: str) -> str:
    """Return a message that explains why the TLS handshake with NATS failed and what to do."""
    reason = (error.reason or str(error)).replace("_", " ").lower()
    if isinstance(error, ssl.SSLCertVerificationError):
        if error.verify_code == _EXPIRED:
            return f"the certificate of NATS at {url} has expired: run `mcs nats renew`"
        if error.verify_code in _HOST_MISMATCH:
            return (
                f"NATS at {url} has a certificate for other host names ({error.verify_message}): "
                "connect with one of those names, or add this name with `mcs nats init --host`"
            )
        return (
            f"the certificate of NATS at {url} is signed by an unknown CA "
            f"({error.verify_message}): use the --nats-dir of the federation that this server "
            "belongs to"
        )
    if "certificate required" in reason:
        return f"NATS at {url} requires a client certificate: use --nats-dir"
    # The other known causes of a failed handshake were ruled out above. Any remaining TLS alert
    # means that the server rejected the client certificate.
    if "alert" in reason:
        return (
            f"NATS at {url} rejected the client certificate ({reason}): use a certificate that "
            "`mcs nats` issued for this server's federation"
        )
    return (
        f"the TLS handshake with NATS at {url} failed: {error}; check the CA, certificate and key "
        "files"
    )


def _check_expiry(certificate: str) -> None:
    expires_at = read_certificate_expiry(certificate)
    remaining = expires_at - dt.datetime.now(dt.UTC)
    if remaining <= dt.timedelta(0):
        raise BadSettings(
            f"the certificate {certificate} expired on {expires_at:%Y-%m-%d}: run `mcs nats renew`"
        )
    if remaining < EXPIRES_SOON:
        logger.warning(
            "the certificate %s expires on %s: run `mcs nats renew`, and replace this file with "
            "the new certificate",
            certificate,
            f"{expires_at:%Y-%m-%d}",
        )
