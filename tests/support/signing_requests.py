"""Builds and signs PKCS #10 requests, for the tests of the certificates of virtual nodes."""

import datetime as dt

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from mcs.adapters.certificates import create_ca, to_alternative_name

CLUSTER_CA = create_ca("cluster", dt.datetime.now(dt.UTC), dt.timedelta(days=1))


def build_request(*hosts, subject="CN=system:node:mcs-agent,O=system:nodes", extensions=()):
    """Return a PEM request. With one IP address and the defaults, it is the request of an agent."""
    builder = x509.CertificateSigningRequestBuilder(x509.Name.from_rfc4514_string(subject))
    names = [x509.SubjectAlternativeName(map(to_alternative_name, hosts))] if hosts else []
    for extension in (*names, *extensions):
        builder = builder.add_extension(extension, critical=False)
    request = builder.sign(ec.generate_private_key(ec.SECP256R1()), hashes.SHA256())
    return request.public_bytes(serialization.Encoding.PEM)


def sign(request_pem, now_s, lifetime_s=86_400):
    """Return the PEM certificate that `CLUSTER_CA` issues for a request."""
    request = x509.load_pem_x509_csr(request_pem)
    start = dt.datetime.fromtimestamp(now_s, dt.UTC)
    authority = x509.AuthorityKeyIdentifier.from_issuer_public_key(CLUSTER_CA.key.public_key())
    builder = (
        x509.CertificateBuilder(extensions=list(request.extensions))
        .add_extension(authority, critical=False)
        .subject_name(request.subject)
        .issuer_name(CLUSTER_CA.certificate.subject)
        .public_key(request.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(start)
        .not_valid_after(start + dt.timedelta(seconds=lifetime_s))
    )
    return builder.sign(CLUSTER_CA.key, hashes.SHA256()).public_bytes(serialization.Encoding.PEM)
