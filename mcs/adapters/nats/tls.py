"""TLS with NATS: the client's certificate, and what to do when a handshake fails."""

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

# X509_V_ERR_… of OpenSSL
_EXPIRED: Final = 10
_OTHER_HOST: Final = {62, 64}


def tls_context(ca: str, certificate: str, key: str) -> ssl.SSLContext:
    """A context from PEM files; each may be empty.

    Raises:
        BadSettings: a file cannot be used, or the certificate has expired.
    """
    try:
        context = create_client_context(ca or None)
        if certificate:
            context.load_cert_chain(certificate, key or None)
    except (OSError, ssl.SSLError) as error:
        files = ", ".join(filter(None, (ca, certificate, key)))
        raise BadSettings(f"cannot use the TLS files {files}: {error}") from error
    if certificate:
        _check_expiry(certificate)
    return context


def expiry(certificate: str) -> dt.datetime:
    """When a certificate (a PEM file) expires."""
    return x509.load_pem_x509_certificate(Path(certificate).read_bytes()).not_valid_after_utc


def explain(error: ssl.SSLError, url: str) -> str:
    """Why TLS with the server at ``url`` failed, and the remedy."""
    reason = (error.reason or str(error)).replace("_", " ").lower()
    if isinstance(error, ssl.SSLCertVerificationError):
        if error.verify_code == _EXPIRED:
            return f"the certificate of {url} has expired: run `mcs nats renew`"
        if error.verify_code in _OTHER_HOST:
            return (
                f"{url} has a certificate for other names ({error.verify_message}): use one of "
                "them, or add this one with `mcs nats init --host`"
            )
        return (
            f"the certificate of {url} is from an authority that mcs does not know "
            f"({error.verify_message}): use the --nats-dir of its federation"
        )
    if "certificate required" in reason:
        return f"{url} admits members with a certificate only: use --nats-dir"
    if "alert" in reason:  # the server's answer to our certificate
        return (
            f"{url} does not accept the certificate of this member ({reason}): use that of its "
            "federation, from `mcs nats`"
        )
    return f"TLS with {url} fails: {error}; check the CA, certificate and key files"


def _check_expiry(certificate: str) -> None:
    end = expiry(certificate)
    left = end - dt.datetime.now(dt.UTC)
    if left <= dt.timedelta(0):
        raise BadSettings(f"{certificate} expired on {end:%Y-%m-%d}: run `mcs nats renew`")
    if left < EXPIRES_SOON:
        logger.warning(
            "%s expires on %s: run `mcs nats renew`, and replace it here",
            certificate,
            f"{end:%Y-%m-%d}",
        )
