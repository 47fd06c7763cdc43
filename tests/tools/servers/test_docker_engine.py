"""A test that testcontainers can run the NATS image under its official name."""

import nats
import pytest
from testcontainers.core.config import testcontainers_config
from testcontainers.core.container import DockerContainer

from tools.polling import retry
from tools.process.free_ports import reserve_port
from tools.servers import docker_engine

pytestmark = pytest.mark.docker


@pytest.fixture
def image(monkeypatch):
    monkeypatch.setattr(testcontainers_config, "ryuk_disabled", True)
    return docker_engine.get_nats_image_name()


async def test_the_nats_image_runs_with_host_networking(image):
    lease = reserve_port()
    container = DockerContainer(image, network_mode="host")
    container.with_command(f"-a 127.0.0.1 -p {lease.port} -js")
    with container:
        client = await connect(f"nats://127.0.0.1:{lease.port}")
        await client.jetstream().add_stream(name="S", subjects=["s.>"])
        assert client.connected_server_version.major == 2
        await client.close()
    lease.release()


async def connect(url):
    return await retry(
        lambda: nats.connect(url, allow_reconnect=False, max_reconnect_attempts=0),
        ignoring=(OSError, nats.errors.NoServersError),
    )
