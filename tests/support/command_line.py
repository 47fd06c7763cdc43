"""Fixtures that run `mcs` in this process, as a user without credentials or a kubeconfig."""

import socket

import pytest

from mcs import cli
from mcs.app import log_source


@pytest.fixture
def default_address(monkeypatch, tmp_path):
    """Hide the user's configuration, and make the default NATS address a port that is closed."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "kubeconfig"))
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        url = f"nats://127.0.0.1:{closed.getsockname()[1]}"
        monkeypatch.setattr(log_source, "DEFAULT_URL", url)
        yield url


@pytest.fixture
def run(capsys, default_address):
    """Return a function that runs a command line and returns its exit code, stdout and stderr."""

    def call(*arguments):
        with pytest.raises(SystemExit) as end:
            cli.main([str(each) for each in arguments])
        captured = capsys.readouterr()
        return end.value.code or 0, captured.out, captured.err

    return call
