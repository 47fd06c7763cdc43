"""With a CA or a `tls://` URL, a client never sends anything in clear text."""

import asyncio
import contextlib
import datetime as dt
import json

import pytest

from mcs.adapters.nats.credentials import NatsCredentials
from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.nats.event_log import connect
from mcs.errors import BadSettings
from tests.attacks.federation import CLUSTERS, SOON_S, running_server

HELLO = {"server_id": "x", "version": "2.15.1", "max_payload": 1048576, "headers": True}


class PlainServer:
    """A fake nats-server without TLS that records what clients send."""

    def __init__(self):
        self.received = b""
        self.left = asyncio.Event()

    async def _serve(self, reader, writer):
        writer.write(b"INFO " + json.dumps(HELLO).encode() + b"\r\n")
        with contextlib.closing(writer), contextlib.suppress(ConnectionError):
            while data := await reader.read(1024):
                self.received += data
                writer.write(b"PONG\r\n")
        self.left.set()

    @contextlib.asynccontextmanager
    async def running(self, port=0):
        server = await asyncio.start_server(self._serve, "127.0.0.1", port)
        try:
            yield f"127.0.0.1:{server.sockets[0].getsockname()[1]}"
        finally:
            server.close()
            await server.wait_closed()


@pytest.mark.parametrize("scheme", ["tls", "nats"])
async def test_a_client_sends_no_password_on_its_first_connection_to_a_nats_server_without_tls(
    tmp_path, scheme
):
    folder = CredentialsFolder(tmp_path)
    folder.update(dt.datetime.now(dt.UTC), add=CLUSTERS)
    ca = folder.get_login(CLUSTERS[0]).credentials.tls_ca if scheme == "nats" else ""
    plain = PlainServer()
    async with plain.running() as address:
        with pytest.raises(BadSettings, match="does not offer TLS"):
            await connect(
                f"{scheme}://{address}",
                credentials=NatsCredentials(user="ann", password="secret", tls_ca=ca),
            )
        await asyncio.wait_for(plain.left.wait(), SOON_S)

    assert plain.received == b""


@pytest.mark.live
async def test_a_client_sends_nothing_when_it_reconnects_to_a_nats_server_without_tls(tmp_path):
    plain = PlainServer()
    async with running_server(tmp_path) as federation:
        log = await federation.connect(CLUSTERS[0])
        await federation.server.stop()
        async with plain.running(federation.server.port):
            await asyncio.wait_for(plain.left.wait(), SOON_S)
            await log.close()

    assert plain.received == b""
