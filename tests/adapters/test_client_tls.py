"""Tests that mcs accepts server certificates without key identifiers.

Amazon EKS and older versions of mcs issue such certificates, and the default TLS context rejects
them since Python 3.13.
"""

import datetime as dt
import ssl

import pytest
from aiohttp import web

from mcs.adapters import certificates
from mcs.adapters.certificates import (
    SERVER_AUTH,
    build_subject,
    create_ca,
    issue_certificate,
    to_alternative_name,
)
from mcs.adapters.kubernetes.oidc import renew_oidc_tokens
from mcs.adapters.nats.tls import load_tls_context
from mcs.kubernetes.kinds import LEASES
from tests.adapters.kubernetes.api_servers import FakeServer, lease
from tests.support.oidc_issuer import Issuer
from tools.cluster.certificates import Authority

NOW, LIFE = dt.datetime.now(dt.UTC), dt.timedelta(days=1)


@pytest.fixture
def strict(monkeypatch):
    """Make the default TLS contexts as strict as they are in Python 3.13."""
    lenient = ssl.create_default_context

    def create(*arguments, **options):
        context = lenient(*arguments, **options)
        context.verify_flags |= ssl.VERIFY_X509_STRICT
        return context

    monkeypatch.setattr(ssl, "create_default_context", create)


@pytest.fixture
def without_key_identifiers(monkeypatch):
    """Make mcs issue certificates without key identifiers."""
    monkeypatch.setattr(certificates, "_add_key_identifiers", lambda builder, key, signer: builder)


def create_server_context(folder):
    """Return the TLS context of a loopback server, and write its CA certificate to `ca.crt`."""
    pair = Authority(folder).server("server", ["localhost"], ["127.0.0.1"])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair.certificate, pair.key)
    return context


def handshake(client, server):
    """Run a TLS handshake between two contexts in memory, and return the TLS version."""
    up, down = ssl.MemoryBIO(), ssl.MemoryBIO()
    ours = client.wrap_bio(down, up, server_hostname="localhost")
    theirs = server.wrap_bio(up, down, server_side=True)
    for _ in range(4):
        for side in (ours, theirs):
            try:
                side.do_handshake()
            except ssl.SSLWantReadError:
                continue
    return ours.version()


@pytest.mark.usefixtures("strict", "without_key_identifiers")
def test_a_nats_server_certificate_without_key_identifier_extensions_is_accepted(tmp_path):
    server = create_server_context(tmp_path)
    with pytest.raises(ssl.SSLCertVerificationError, match="Key Identifier"):
        handshake(ssl.create_default_context(cafile=tmp_path / "ca.crt"), server)

    assert handshake(load_tls_context(str(tmp_path / "ca.crt"), "", ""), server)


@pytest.mark.usefixtures("strict", "without_key_identifiers")
async def test_an_api_server_certificate_without_key_identifier_extensions_is_accepted(tmp_path):
    async def answer(request, body):
        return web.json_response(lease("a"))

    tls, trust = create_server_context(tmp_path), {"certificate-authority": "ca.crt"}
    async with FakeServer(tmp_path, answer, tls=tls, cluster=trust).connected() as cluster:
        assert (await cluster.get(LEASES, "a", namespace="n")).metadata.name == "a"


@pytest.mark.usefixtures("strict", "without_key_identifiers")
async def test_an_oidc_issuer_certificate_without_key_identifier_extensions_is_accepted(tmp_path):
    async with Issuer(tmp_path).serving() as issuer:
        assert await renew_oidc_tokens(issuer.settings)


@pytest.mark.usefixtures("strict")
def test_certificates_that_mcs_issues_pass_strict_x509_verification(tmp_path):
    authority = create_ca("test", NOW, LIFE)
    names = [to_alternative_name("localhost")]
    pair = issue_certificate(
        authority, build_subject("x"), NOW, LIFE, usages=[SERVER_AUTH], names=names
    )
    certificate, key = tmp_path / "tls.crt", tmp_path / "tls.key"
    certificate.write_bytes(pair.to_certificate_pem())
    key.write_bytes(pair.to_key_pem())
    server = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server.load_cert_chain(certificate, key)

    trusting = ssl.create_default_context(cadata=authority.to_certificate_pem().decode())
    assert handshake(trusting, server)
