"""Fixtures that run `mcs` in this process, as a user without credentials or a kubeconfig."""

import asyncio
import socket

import pytest

from mcs import cli
from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.app import log_source
from mcs.testing.nats_server import embedded_server
from tests.log_builder import World, node, proxy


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


@pytest.fixture(scope="module")
def served(tmp_path_factory):
    """The URL of a server with a small log."""
    world = World()
    world.join("c1", node("n1", cpu=300))
    world.join("c2", node("n1", cpu=100))
    world.proxies("c1", proxy("u1"), proxy("u2"))
    world.cycle()
    world.heartbeat("c1")
    loop = asyncio.new_event_loop()
    server = embedded_server(tmp_path_factory.mktemp("nats"))

    async def fill(url):
        log = await connect(url)
        await create_or_validate_streams(log)
        for _, subject, _, data in world.observations:
            await log.append([(subject, data)])
        for _, subject, data, _ in world.decisions:
            await log.append([(subject, data)])
        await log.close()

    started = loop.run_until_complete(server.__aenter__())
    loop.run_until_complete(fill(started.url))
    yield started.url
    loop.run_until_complete(server.__aexit__(None, None, None))
    loop.close()
