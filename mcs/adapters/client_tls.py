"""TLS contexts for outgoing connections."""

from __future__ import annotations

import ssl


def create_client_context(cafile: str | None = None, cadata: str | None = None) -> ssl.SSLContext:
    """Create a TLS context that accepts the same certificates as kubectl and other Go programs.

    Since Python 3.13, the default context rejects certificates without key identifiers. The
    certificates of Amazon EKS lack them, and so do those that older versions of mcs issued.

    Args:
        cafile: The path of a PEM file with the CAs to trust.
        cadata: The CAs to trust, as PEM text. If both arguments are None, the system's CAs are
            trusted.

    Raises:
        OSError, ValueError: The CA certificates cannot be read.
    """
    context = ssl.create_default_context(cafile=cafile, cadata=cadata)
    context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
