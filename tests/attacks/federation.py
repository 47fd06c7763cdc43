"""A nats-server with the accounts of a small federation, and clients that send any message."""

from __future__ import annotations

import asyncio
import contextlib
import datetime as dt
from collections.abc import AsyncIterator, Sequence
from pathlib import Path
from typing import Final

import nats.errors
from nats.aio.client import Client
from nats.aio.msg import Msg

from mcs.adapters.nats.credentials import NatsCredentials, build_connect_options
from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.nats.event_log import JetStream, connect
from mcs.adapters.nats.server_reload import reload_server
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from mcs.testing.nats_server import NatsServer, embedded_server

CLUSTERS: Final = [NatsMember(NatsRole.CLUSTER, f"cluster{number}") for number in (1, 2, 3)]
SCHEDULER: Final = NatsMember(NatsRole.SCHEDULER, "one")
OPERATOR: Final = NatsMember(NatsRole.OPERATOR, "alice")
AUDITOR: Final = NatsMember(NatsRole.AUDITOR, "bob")
ADMIN: Final = NatsMember(NatsRole.ADMIN, "carol")
MEMBERS: Final = [*CLUSTERS, SCHEDULER, OPERATOR, AUDITOR, ADMIN]
# This timeout is generous because the machine may be busy.
SOON_S: Final = 60.0


class Attacker:
    """A member's NATS connection that sends messages which mcs would never send."""

    def __init__(self) -> None:
        self.client = Client()
        self.disconnected = asyncio.Event()
        self._refused = asyncio.Event()

    async def ask(
        self, subject: str, data: bytes = b"", *, headers: dict[str, str] | None = None
    ) -> Msg | None:
        """Send a request, and return the reply, or None if no member may receive the request."""
        self._refused.clear()
        asking = asyncio.create_task(
            self.client.request(subject, data, timeout=SOON_S, headers=headers)
        )
        refused = asyncio.create_task(self._refused.wait())
        await asyncio.wait({asking, refused}, return_when=asyncio.FIRST_COMPLETED)
        refused.cancel()
        if not asking.done():
            asking.cancel()
        replies = await asyncio.gather(asking, return_exceptions=True)
        match replies[0]:
            case Msg() as reply:
                return reply
            case nats.errors.NoRespondersError() | asyncio.CancelledError():
                return None
            case error:
                raise AssertionError(f"{subject}: {error!r}")

    async def on_disconnected(self) -> None:
        """Record that the server closed the connection."""
        self.disconnected.set()

    async def on_error(self, error: Exception) -> None:
        """Record that the server refused a subject."""
        if "permissions violation" in str(error).lower():
            self._refused.set()


class Federation:
    """A server and the credentials of its members."""

    def __init__(self, folder: CredentialsFolder, stack: contextlib.AsyncExitStack) -> None:
        self.folder = folder
        self.server: NatsServer
        self._stack = stack

    def credentials(self, member: NatsMember) -> NatsCredentials:
        """Return the credential files with which a member logs in."""
        return self.folder.get_login(member).credentials

    async def change(
        self, *, add: Sequence[NatsMember] = (), remove: Sequence[NatsMember] = ()
    ) -> None:
        """Change the members while the server runs."""
        self.folder.update(dt.datetime.now(dt.UTC), add=add, remove=remove)
        await reload_server((await self.connect(ADMIN)).connection)

    async def connect(self, member: NatsMember) -> JetStream:
        """Connect as a member, with the regular NATS adapter of mcs."""
        log = await connect(
            self.server.url,
            credentials=self.credentials(member),
            timeout_s=SOON_S,
            request_timeout_s=SOON_S,
        )
        self._stack.push_async_callback(log.close)
        return log

    async def attack(self, member: NatsMember) -> Attacker:
        """Connect as an attacker who has stolen a member's certificate."""
        attacker = Attacker()
        self._stack.push_async_callback(attacker.client.close)
        options, _ = build_connect_options(self.credentials(member))
        await attacker.client.connect(
            self.server.url,
            error_cb=attacker.on_error,
            disconnected_cb=attacker.on_disconnected,
            allow_reconnect=False,
            connect_timeout=SOON_S,
            **options,
        )
        return attacker


@contextlib.asynccontextmanager
async def running_server(folder: Path) -> AsyncIterator[Federation]:
    """Run a server with the streams of mcs and an account for each of `MEMBERS`."""
    credentials = CredentialsFolder(folder)
    credentials.update(dt.datetime.now(dt.UTC), add=MEMBERS)
    async with contextlib.AsyncExitStack() as stack:
        federation = Federation(credentials, stack)
        federation.server = await stack.enter_async_context(
            embedded_server(credentials.server, config=credentials.server / "nats.conf")
        )
        await create_or_validate_streams(await federation.connect(ADMIN))
        yield federation
