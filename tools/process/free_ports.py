"""Reserves loopback ports that stay reserved while a process is down.

A free port chosen by the kernel can be taken by another process before it is bound, or while a
killed process restarts. So this picks a port below the kernel's ephemeral range, which outgoing
connections do not use, and locks a file named after it. The lock ends with this process, so nothing
needs cleaning up.
"""

import fcntl
import os
import random
import socket
import tempfile
from pathlib import Path

FIRST, _LAST = 18_000, 31_999  # below 32,768, where Linux starts handing out ephemeral ports
_ATTEMPTS = 500


class NoFreePort(RuntimeError):
    """All ports that were tried are in use."""


class PortLease:
    """One reserved port; keep the object while you need the port."""

    def __init__(self, port: int, descriptor: int) -> None:
        self.port = port
        self._descriptor: int | None = descriptor

    def release(self) -> None:
        """Release the port; may be called twice."""
        if self._descriptor is not None:
            os.close(self._descriptor)
            self._descriptor = None


def reserve_port() -> PortLease:
    """Reserve one free loopback port."""
    folder = Path(tempfile.gettempdir()) / f"mcs-ports-{os.getuid()}"
    folder.mkdir(mode=0o700, exist_ok=True)
    chance = random.Random(os.urandom(8))  # parallel test runs start at different ports
    for _ in range(_ATTEMPTS):
        port = chance.randint(FIRST, _LAST)
        descriptor = os.open(folder / str(port), os.O_CREAT | os.O_RDWR | os.O_CLOEXEC, 0o600)
        if _locked(descriptor) and _bindable(port):
            return PortLease(port, descriptor)
        os.close(descriptor)
    raise NoFreePort(f"no free port between {FIRST} and {_LAST} in {_ATTEMPTS} attempts")


def _locked(descriptor: int) -> bool:
    try:
        fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _bindable(port: int) -> bool:
    with socket.socket() as listener:
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            listener.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True
