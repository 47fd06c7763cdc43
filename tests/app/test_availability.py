"""Elected pods wait for mcs only while somebody can decide about them."""

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import apply_streams
from mcs.app import availability
from mcs.app.availability import Availability
from mcs.events import subjects
from mcs.testing.nats_server import embedded_server
from tools.servers.silent_link import SilentLink

pytestmark = pytest.mark.live


async def test_nobody_decides_without_nats_or_a_scheduler(tmp_path, monkeypatch):
    monkeypatch.setattr(availability, "_KNOWN_S", 0.0)
    connections = []
    mcs = Availability(connections)
    assert await mcs.missing() == "this cluster's agent has not reached NATS yet"

    async with embedded_server(tmp_path) as server, SilentLink(server.port) as link:
        log = await connect(f"nats://127.0.0.1:{link.port}")
        await apply_streams(log)
        connections.append(log)
        assert await mcs.missing() == "no scheduler of mcs is active"

        await log.append([(subjects.GLOBAL_DECISIONS, b"{}")])
        assert await mcs.missing() == ""
        monkeypatch.setattr(availability, "_SILENCE_S", 0.0)
        assert await mcs.missing() == "no scheduler of mcs is active"

        link.silence()
        assert await mcs.missing() == "the log does not answer"
        link.heal()
        await log.close()
