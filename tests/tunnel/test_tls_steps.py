"""Relays authenticate each other with TLS, on a broker that lets anyone claim any cluster."""

import asyncio
import datetime as dt

import msgspec
import pytest

from mcs.adapters.nats.credentials import NatsCredentials
from mcs.adapters.nats.peer_tls import CertificateFiles, load_cluster_certificate
from mcs.adapters.process.sealing import HpkeEncryption
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.errors import BadSeal, NoAnswer
from mcs.tunnel.messages import TlsRole, TlsStep
from mcs.tunnel.session import HEARTBEAT_S
from mcs.tunnel.tls_steps import MAX_PENDING_HANDSHAKES, TlsSteps
from tests.support.cluster_certificates import create_folder
from tests.tunnel.peers import Peers, accept_connections, transfer

pytestmark = pytest.mark.virtual_time


def locate(path):
    return NatsCredentials(
        tls_ca=str(path / "ca.crt"), tls_cert=str(path / "tls.crt"), tls_key=str(path / "tls.key")
    )


def start(peers, cluster, path):
    certificate = path and CertificateFiles(locate(path))
    return peers.start(cluster, sealing=HpkeEncryption(), certificate=certificate)


def start_both(peers, folder):
    return [start(peers, name, folder.path / "clusters" / name) for name in ("c1", "c2")]


async def connect(opener, acceptor, cluster="c2"):
    servers = accept_connections(acceptor)
    client = await opener.open(cluster, "test", b"")
    await transfer(client, servers[0], 100_000, finish=False)
    await transfer(servers[0], client, 100_000, finish=False)
    return client, servers[0]


async def assert_refused_both_ways(c1, c2):
    for opener, acceptor, cluster in (c1, c2, "c2"), (c2, c1, "c1"):
        servers = accept_connections(acceptor)
        with pytest.raises(NoAnswer):
            await opener.open(cluster, "test", b"")
        assert servers == []


@pytest.mark.parametrize("client_only", [(), ["c1"], ["c2"], ["c1", "c2"]])
async def test_relays_connect_with_any_mix_of_older_and_current_certificates(tmp_path, client_only):
    async with Peers() as peers:
        await connect(*start_both(peers, create_folder(tmp_path, client_only=client_only)))


@pytest.mark.parametrize(
    ("files", "cause"),
    [
        (None, "does not offer TLS"),
        ("own/server", "not issued for cluster c2"),
        ("own/clusters/c1", "not issued for cluster c2"),
        ("own/clusters/c3", "not issued for cluster c2"),
        ("own/operators/c2", "not issued for cluster c2"),
        ("other/clusters/c2", "certificate is invalid"),
    ],
)
async def test_only_the_certificate_of_a_cluster_can_act_for_it(tmp_path, caplog, files, cause):
    folder = create_folder(tmp_path / "own", server_hosts=["0.c2.cluster.mcs"])
    folder.update(dt.datetime.now(dt.UTC), add=[NatsMember(NatsRole.OPERATOR, "c2")])
    create_folder(tmp_path / "other")
    # The impostor trusts the real CA, so that only the real relay can end the handshake.
    (tmp_path / "other/clusters/c2/ca.crt").write_bytes((folder.path / "ca.crt").read_bytes())
    async with Peers() as peers:
        real = start(peers, "c1", folder.path / "clusters/c1")

        await assert_refused_both_ways(real, start(peers, "c2", files and tmp_path / files))

    assert cause in caplog.text


async def test_expired_certificates_are_refused_until_they_are_renewed(tmp_path, caplog):
    folder = create_folder(tmp_path, age_days=400)
    async with Peers() as peers:
        relays = start_both(peers, folder)
        await assert_refused_both_ways(*relays)
        assert "certificate has expired" in caplog.text

        folder.update(dt.datetime.now(dt.UTC))

        await connect(*relays)


async def test_a_renewal_fails_no_open_or_new_connection(tmp_path):
    folder = create_folder(tmp_path, client_only=["c1", "c2", "c3"])
    async with Peers() as peers:
        relays = start_both(peers, folder)
        older = await connect(*relays)

        folder.update(dt.datetime.now(dt.UTC), enable_relay_tls=True)

        for _ in range(12):
            await asyncio.sleep(HEARTBEAT_S / 4)
            await connect(*relays)
        await transfer(*older, 1000)


async def test_a_session_from_before_the_renewal_gets_no_new_connections(tmp_path):
    folder = create_folder(tmp_path, client_only=["c1", "c2", "c3"])
    async with Peers() as peers:
        real, impostor = start(peers, "c1", tmp_path / "clusters/c1"), start(peers, "c2", None)
        await connect(real, impostor)
        await connect(impostor, real, "c1")

        folder.update(dt.datetime.now(dt.UTC), enable_relay_tls=True)
        await asyncio.sleep(2 * HEARTBEAT_S)

        await assert_refused_both_ways(real, impostor)


@pytest.mark.parametrize("role", [TlsRole.NONE, 99])
async def test_a_broker_cannot_turn_tls_off_by_changing_the_greeting(tmp_path, monkeypatch, role):
    async with Peers() as peers:
        c1, c2 = start_both(peers, create_folder(tmp_path, client_only=["c2"]))
        ask = peers.buses[c1].ask

        async def change_role(subject, data, **options):
            changed = [*msgspec.msgpack.decode(data)[:5], role]
            return await ask(subject, msgspec.msgpack.encode(changed), **options)

        monkeypatch.setattr(peers.buses[c1], "ask", change_role)
        with pytest.raises(NoAnswer, match="does not offer TLS"):
            await connect(c1, c2)


@pytest.mark.parametrize("state", ["empty", "missing", "of another key"])
async def test_a_relay_keeps_its_certificate_while_the_file_is_unusable(tmp_path, caplog, state):
    async with Peers() as peers:
        relays, file = start_both(peers, create_folder(tmp_path)), tmp_path / "clusters/c1/tls.crt"
        file.unlink()
        if state != "missing":
            file.write_text("" if state == "empty" else (tmp_path / "server/tls.crt").read_text())

        await connect(*relays)

    assert caplog.text.count("its last version stays in use") == 1


async def test_connections_use_all_replicas(tmp_path):
    async with Peers() as peers:
        c1, first = start_both(peers, create_folder(tmp_path))
        second = start(peers, "c2", tmp_path / "clusters/c2")
        servers = [accept_connections(each) for each in (first, second)]

        for _ in range(6):
            await c1.open("c2", "test", b"", tenant="namespace a")
            await asyncio.sleep(1)

        assert [len(each) for each in servers] == [3, 3]


async def test_unfinished_handshakes_displace_only_those_of_the_same_cluster(tmp_path):
    create_folder(tmp_path)
    steps = TlsSteps(CertificateFiles(locate(tmp_path / "clusters/c1")))
    steps.begin_as_responder("c2", TlsRole.SERVER, 0, pytest.fail)

    for session in range(MAX_PENDING_HANDSHAKES + 1):
        steps.begin_as_responder("c3", TlsRole.SERVER, session, pytest.fail)

    for cluster, error in ("c2", "TLS message is invalid"), ("c3", "handshake is unknown"):
        with pytest.raises(BadSeal, match=error):
            steps.answer_step(cluster, msgspec.msgpack.encode(TlsStep(0, b"not a TLS record")))


async def test_logins_without_a_cluster_certificate_do_not_use_tls(tmp_path):
    create_folder(tmp_path)

    assert load_cluster_certificate(locate(tmp_path / "clusters/c1")).can_serve()
    assert load_cluster_certificate(locate(tmp_path / "admins/default")) is None
    assert load_cluster_certificate(NatsCredentials(user="c1")) is None
