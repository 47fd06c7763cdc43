"""TLS contexts for the HTTPS servers."""

from __future__ import annotations

import ssl
import tempfile
from pathlib import Path


def create_server_context() -> ssl.SSLContext:
    """Create a server TLS context that requires TLS 1.2 or later and has no certificate yet."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.minimum_version = ssl.TLSVersion.TLSv1_2
    return context


def load_certificate(context: ssl.SSLContext, certificate: bytes, key: bytes) -> None:
    """Load a PEM certificate chain and its private key into a TLS context.

    The `ssl` module accepts only files, so the data passes through a private temporary folder.

    Raises:
        ssl.SSLError, ValueError: The certificate or the key is invalid, or they do not match.
    """
    with tempfile.TemporaryDirectory(prefix="mcs-") as folder:
        chain, private = Path(folder, "tls.crt"), Path(folder, "tls.key")
        private.touch(mode=0o600)
        chain.write_bytes(certificate)
        private.write_bytes(key)
        # The empty password keeps OpenSSL from prompting for one if the key is encrypted.
        context.load_cert_chain(chain, private, password="")
