"""Tests that a reserved port is not handed out again until it is released."""

import socket

import pytest

from tools.process import free_ports
from tools.process.free_ports import NoFreePort, reserve_port


def test_reserved_ports_differ_and_can_be_bound():
    leases = [reserve_port() for _ in range(50)]
    assert len({lease.port for lease in leases}) == 50
    with socket.socket() as listener:
        # Set SO_REUSEADDR as servers do, because the port may still have TIME_WAIT connections.
        listener.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        listener.bind(("127.0.0.1", leases[0].port))
    for lease in leases:
        lease.release()
        lease.release()


def test_a_port_that_is_in_use_is_not_reserved(monkeypatch):
    with socket.socket() as listener:
        listener.bind(("127.0.0.1", 0))
        listener.listen()
        port = listener.getsockname()[1]
        monkeypatch.setattr(free_ports, "FIRST_PORT", port)
        monkeypatch.setattr(free_ports, "_LAST_PORT", port)
        with pytest.raises(NoFreePort):
            reserve_port()


def test_a_port_is_free_again_after_its_release(monkeypatch):
    lease = reserve_port()
    monkeypatch.setattr(free_ports, "FIRST_PORT", lease.port)
    monkeypatch.setattr(free_ports, "_LAST_PORT", lease.port)
    with pytest.raises(NoFreePort):
        reserve_port()
    lease.release()
    again = reserve_port()
    assert again.port == lease.port
    again.release()
