"""Remote configuration reload of a running nats-server, equivalent to sending it SIGHUP."""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.adapters.nats.connection import NatsConnection
from mcs.adapters.nats.server_stats import get_server_id
from mcs.errors import BadSettings

_SUBJECT: Final = "$SYS.REQ.SERVER.{}.RELOAD"


async def reload_server(connection: NatsConnection, server: str = "") -> None:
    """Make a NATS server reload its configuration.

    Args:
        connection: A connection with the credentials of an admin.
        server: The ID of the server. The default is the server of the connection.

    Raises:
        BadSettings: The server rejected the new configuration and keeps the old one.
        Unavailable, Uncertain: The server did not respond.
    """
    connected_server = get_server_id(connection)
    # Reload twice, because nats-server 2.15 applies the imports of a new account, and thus its full
    # permissions, only on the second reload.
    for _ in range(2):
        reply = await connection.request(_SUBJECT.format(server or connected_server))
        if error := msgspec.json.decode(reply.data).get("error"):
            url, reason = connection.redacted_url, error["description"]
            raise BadSettings(f"NATS at {url} rejected its new configuration: {reason}")
