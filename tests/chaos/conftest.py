"""A federation with one nats-server and two schedulers, for tests that break one process."""

import asyncio
import gc

import pytest

from tests.control_planes.pod_recorder import PodRecorder
from tools.federation import Federation

ALWAYS = {"jetstream": {"sync_interval": "always"}, "feature_flags": {"js_ack_fc_v2": False}}


@pytest.fixture(autouse=True)
def swept():
    """Collect the sockets that nats-py leaks while the test's warning filter still applies.

    Otherwise their warnings would fail the end of the whole test run.
    """
    yield
    gc.collect()


@pytest.fixture(scope="package")
def federation():
    federation = Federation("c1", "c2", nats=ALWAYS, environment={"MCS_HEARTBEAT": "1"})

    async def start():
        await federation.start()
        await federation.add_scheduler()
        for plane in federation.planes.values():
            await plane.add_nodes(2)

    asyncio.run(start())
    yield federation
    federation.close()


@pytest.fixture
def recorder(federation):
    recorder = PodRecorder(federation.planes)
    recorder.begin()
    yield recorder
    recorder.end()
