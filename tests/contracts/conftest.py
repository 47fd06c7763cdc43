"""Fixtures with the implementations that each contract is tested on."""

import asyncio
import os

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.testing.nats_server import NatsServer
from tests.contracts.clusters import KubernetesApi, MemoryApi
from tests.contracts.logs import FolderWorld, MemoryWorld, NatsWorld, WireWorld
from tools.cluster.controlplane import ControlPlane
from tools.process.free_ports import reserve_port

IMAGE = "nats:2.15.1"
START_S = 60.0


@pytest.fixture(scope="module")
def nats_url(tmp_path_factory):
    """A nats-server for the tests of one module."""
    lease = reserve_port()
    server = NatsServer(store=tmp_path_factory.mktemp("nats"), port=lease.port)
    asyncio.run(server.start())
    yield server.url
    asyncio.run(server.stop())
    lease.release()


@pytest.fixture(scope="module")
def container_url():
    """The official image, with host networking, since some engines have no bridge."""
    # The Ryuk cleanup container would need another image.
    os.environ.setdefault("TESTCONTAINERS_RYUK_DISABLED", "true")
    from testcontainers.core.container import DockerContainer

    lease = reserve_port()
    arguments = ["-js", "-a", "127.0.0.1", "-p", str(lease.port)]
    container = DockerContainer(IMAGE, network_mode="host").with_command(arguments)
    url = f"nats://127.0.0.1:{lease.port}"
    with container:
        asyncio.run(answers(url))
        yield url
    lease.release()


async def answers(url):
    """Wait until the server in the container answers."""
    log = await connect(url, timeout_s=START_S)
    await log.close()


LOGS = [
    "memory",
    "wire",
    pytest.param("nats", marks=pytest.mark.live),
    pytest.param("container", marks=[pytest.mark.live, pytest.mark.docker]),
]


@pytest.fixture(params=LOGS)
def world(request):
    """A log that can be written."""
    return world_of(request)


@pytest.fixture(params=[*LOGS, "folder"])
def stored_world(request):
    """A log for tests that only read stored messages, which can also be an exported log."""
    return world_of(request)


def world_of(request):
    match request.param:
        case "memory":
            return MemoryWorld()
        case "wire":
            return WireWorld()
        case "folder":
            return FolderWorld(request.getfixturevalue("tmp_path"))
        case "nats":
            return NatsWorld(request.getfixturevalue("nats_url"))
        case other:
            assert other == "container"
            return NatsWorld(request.getfixturevalue("container_url"))


@pytest.fixture(scope="package")
def control_plane():
    """A real control plane for all cluster contracts."""
    plane = ControlPlane("contract")
    try:
        asyncio.run(plane.start())
        yield plane
    finally:
        plane.close()


@pytest.fixture(params=["memory", pytest.param("kubernetes", marks=pytest.mark.kubernetes)])
def api(request):
    """A cluster whose API server can stop; use it with ``async with``."""
    if request.param == "memory":
        return MemoryApi()
    return KubernetesApi(request.getfixturevalue("control_plane"))
