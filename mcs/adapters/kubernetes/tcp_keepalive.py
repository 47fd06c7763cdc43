"""Socket options that detect a dead peer within seconds, instead of the default of hours."""

from __future__ import annotations

import socket
from typing import Final

from aiohttp import AddrInfoType

# These options close a dead connection after about 15 s, whether it is idle or sending.
# TCP_USER_TIMEOUT is in milliseconds, and the other times are in seconds.
_KEEPALIVE: Final = {
    "TCP_KEEPIDLE": 6,
    "TCP_KEEPINTVL": 3,
    "TCP_KEEPCNT": 3,
    "TCP_USER_TIMEOUT": 15_000,
}


def create_keepalive_socket(address: AddrInfoType) -> socket.socket:
    """Create a socket with TCP keepalive. Pass this function to aiohttp as its `socket_factory`."""
    family, type, protocol, _, _ = address
    new_socket = socket.socket(family=family, type=type, proto=protocol)
    enable_keepalive(new_socket)
    return new_socket


def enable_keepalive(connection: socket.socket) -> None:
    """Enable TCP keepalive with short timeouts on a socket."""
    connection.setsockopt(socket.SOL_SOCKET, socket.SO_KEEPALIVE, 1)
    for name, value in _KEEPALIVE.items():
        # Not every operating system supports all of these options.
        if option := getattr(socket, name, 0):
            connection.setsockopt(socket.IPPROTO_TCP, option, value)
