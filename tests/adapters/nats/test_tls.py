"""Tests that a failed TLS handshake with NATS reports its cause and a remedy."""

import asyncio
import datetime as dt
import logging
import shutil

import pytest

from mcs.adapters.certificates import (
    SERVER_AUTH,
    build_subject,
    issue_certificate,
    load_key_pair,
    to_alternative_name,
)
from mcs.adapters.nats import event_log
from mcs.adapters.nats.credentials import NatsCredentials
from mcs.adapters.nats.credentials_folder import CERTIFICATE_LIFETIME, CredentialsFolder
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.tls import load_tls_context
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.errors import BadSettings
from mcs.testing.nats_server import embedded_server
from tools.servers.partitionable_link import PartitionableLink

C1, C2 = NatsMember(NatsRole.CLUSTER, "c1"), NatsMember(NatsRole.CLUSTER, "c2")


def now():
    return dt.datetime.now(dt.UTC)


def federation(path, *members, at=None):
    folder = CredentialsFolder(path)
    folder.update(at or now(), add=members)
    return folder


def serve(folder):
    return embedded_server(folder.server, config=folder.server / "nats.conf")


def test_loading_an_expired_nats_client_certificate_fails_and_suggests_mcs_nats_renew(tmp_path):
    own = federation(tmp_path, C1, at=now() - CERTIFICATE_LIFETIME).get_login(C1).credentials

    with pytest.raises(BadSettings, match=r"expired on .* run `mcs nats renew`"):
        load_tls_context(own.tls_ca, own.tls_cert, own.tls_key)


def test_a_certificate_that_expires_soon_is_reported(tmp_path, caplog):
    own = (
        federation(tmp_path, C1, at=now() - CERTIFICATE_LIFETIME + dt.timedelta(days=20))
        .get_login(C1)
        .credentials
    )

    with caplog.at_level(logging.WARNING):
        load_tls_context(own.tls_ca, own.tls_cert, own.tls_key)

    assert "run `mcs nats renew`" in caplog.text


@pytest.mark.live
async def test_the_error_for_each_kind_of_wrong_client_credential_says_how_to_fix_it(tmp_path):
    home, other = federation(tmp_path / "home", C1), federation(tmp_path / "other", C1)
    own, foreign = home.get_login(C1).credentials, other.get_login(C1).credentials
    mixed = NatsCredentials(tls_ca=own.tls_ca, tls_cert=foreign.tls_cert, tls_key=foreign.tls_key)
    async with serve(home) as server:
        for credentials, remedy in [
            (foreign, "signed by an unknown CA.*--nats-dir"),
            (NatsCredentials(tls_ca=own.tls_ca), "requires a client certificate"),
            (mixed, "rejected the client certificate"),
        ]:
            with pytest.raises(BadSettings, match=remedy):
                await connect(server.url, credentials=credentials)
        # The server has not reloaded its configuration, so it does not know the new member.
        home.update(now(), add=[C2])
        with pytest.raises(BadSettings, match=r"rejected the credentials.*mcs nats add"):
            await connect(server.url, credentials=home.get_login(C2).credentials)


@pytest.mark.live
@pytest.mark.parametrize(
    ("host", "made", "remedy"),
    [
        ("127.0.0.1", CERTIFICATE_LIFETIME, "has expired: run `mcs nats renew`"),
        ("elsewhere", dt.timedelta(0), "certificate for other host names.*mcs nats init --host"),
    ],
)
async def test_the_error_for_an_invalid_server_certificate_says_how_to_fix_it(
    tmp_path, host, made, remedy
):
    folder = federation(tmp_path, C1)
    authority = load_key_pair(*((tmp_path / name).read_bytes() for name in ("ca.crt", "ca.key")))
    wrong = issue_certificate(
        authority,
        build_subject("nats-server"),
        now() - made,
        CERTIFICATE_LIFETIME,
        usages=[SERVER_AUTH],
        names=[to_alternative_name(host)],
    )
    (folder.server / "tls.crt").write_bytes(wrong.to_certificate_pem())
    (folder.server / "tls.key").write_bytes(wrong.to_key_pem())
    async with serve(folder) as server:
        with pytest.raises(BadSettings, match=remedy):
            await connect(server.url, credentials=folder.get_login(C1).credentials)


@pytest.mark.live
async def test_a_renewed_certificate_is_used_for_the_next_connection(tmp_path):
    folder = federation(tmp_path, C1)
    async with serve(folder) as server:
        log = await connect(server.url, credentials=folder.get_login(C1).credentials)
        back = asyncio.Event()
        log.connection.on_change.append(lambda: log.connection.connected.is_set() and back.set())
        await server.stop()
        # Replace the CA and all certificates, at the same paths.
        shutil.rmtree(folder.path)
        federation(tmp_path, C1)
        await server.start()
        await asyncio.wait_for(back.wait(), 30)
        await log.close()


@pytest.mark.live
async def test_closing_a_connection_does_not_wait_for_an_unresponsive_server(tmp_path):
    folder = federation(tmp_path, C1)
    async with serve(folder) as server:
        log = await connect(server.url, credentials=folder.get_login(C1).credentials)
        server.pause()
        # Without the abort, asyncio would wait for 30 s.
        async with asyncio.timeout(15):
            await log.close()


@pytest.mark.live
async def test_a_client_reconnects_after_a_network_partition(tmp_path, monkeypatch):
    monkeypatch.setattr(event_log, "_PING_S", 0.1)
    folder = federation(tmp_path, C1)
    async with serve(folder) as server, PartitionableLink(server.port) as link:
        url = f"tls://127.0.0.1:{link.port}"
        log = await connect(url, credentials=folder.get_login(C1).credentials)
        lost = asyncio.Event()
        log.connection.on_change.append(lost.set)
        link.silence()
        await asyncio.wait_for(lost.wait(), 30)
        link.heal(forget=True)
        await asyncio.wait_for(log.connection.connected.wait(), 30)
        await log.close()


@pytest.mark.live
async def test_a_server_without_authentication_causes_a_warning_unless_it_is_on_loopback(
    tmp_path, caplog
):
    async with embedded_server(tmp_path) as server:
        await (await connect(server.url)).close()
        assert "does not require authentication" not in caplog.text
        await (await connect(server.url.replace("127.0.0.1", "0.0.0.0"))).close()

    assert "`mcs nats init`" in caplog.text
