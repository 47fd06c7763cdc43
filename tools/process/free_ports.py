"""Reservation of loopback ports that stay reserved while a process is down.

If the kernel chooses a free port, another process can take it before it is bound, or while a killed
process restarts. This module therefore picks a port below the kernel's ephemeral range, which
outgoing connections do not use, and locks a file that is named after the port. The kernel releases
the lock when this process exits, so no cleanup is needed.
"""

import fcntl
import os
import random
import socket
import tempfile
from pathlib import Path

from mcs.names import ALIAS_PORTS

# Linux allocates ephemeral ports from 32,768 upwards, so this range stays below that.
FIRST_PORT, _LAST_PORT = 18_000, 31_999
# A relay that runs as a process shares its network with its cluster, and needs these ports.
_RELAY_PORTS = ALIAS_PORTS[:2000]
_ATTEMPTS = 500


class NoFreePort(RuntimeError):
    """Every port that `reserve_port` tried is in use."""


class PortLease:
    """A reservation of one TCP port. Keep this object for as long as you need the port."""

    def __init__(self, port: int, descriptor: int) -> None:
        self.port = port
        self._descriptor: int | None = descriptor

    def release(self) -> None:
        """Release the port. Calling this again has no effect."""
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None


def reserve_port() -> PortLease:
    """Reserve a free loopback port.

    Raises:
        NoFreePort: All ports that were tried are reserved or in use.
    """
    folder = Path(tempfile.gettempdir()) / f"mcs-ports-{os.getuid()}"
    folder.mkdir(mode=0o700, exist_ok=True)
    # Use a private generator, so that parallel test runs try different ports even if they have
    # seeded the global one.
    rng = random.Random(os.urandom(8))
    for _ in range(_ATTEMPTS):
        port = rng.randint(FIRST_PORT, _LAST_PORT)
        if port in _RELAY_PORTS:
            continue
        descriptor = os.open(folder / str(port), os.O_CREAT | os.O_RDWR | os.O_CLOEXEC, 0o600)
        if _try_lock(descriptor) and _can_bind(port):
            return PortLease(port, descriptor)
        os.close(descriptor)
    raise NoFreePort(
        f"found no free port from {FIRST_PORT} to {_LAST_PORT} in {_ATTEMPTS} attempts"
    )


def _try_lock(descriptor: int) -> bool:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _can_bind(port: int) -> bool:
    with socket.socket() as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            listener.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
