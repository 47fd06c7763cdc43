"""Tests for the check of whether mcs can currently schedule new pods."""

import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.app import availability
from mcs.app.availability import SchedulerAvailability
from mcs.events import subjects
from mcs.testing.nats_server import embedded_server
from tools.servers.partitionable_link import PartitionableLink

pytestmark = pytest.mark.live


async def test_mcs_is_unavailable_without_nats_or_an_active_scheduler(tmp_path, monkeypatch):
    monkeypatch.setattr(availability, "_CACHE_S", 0.0)
    connections = []
    mcs = SchedulerAvailability(connections)
    assert await mcs.get_unavailable_reason() == "this cluster's agent has not reached NATS yet"

    async with embedded_server(tmp_path) as server, PartitionableLink(server.port) as link:
        log = await connect(f"nats://127.0.0.1:{link.port}")
        await create_or_validate_streams(log)
        connections.append(log)
        assert await mcs.get_unavailable_reason() == "no mcs scheduler is active"

        await log.append([(subjects.GLOBAL_DECISIONS, b"{}")])
        assert await mcs.get_unavailable_reason() == ""
        monkeypatch.setattr(availability, "_SCHEDULER_TIMEOUT_S", 0.0)
        assert await mcs.get_unavailable_reason() == "no mcs scheduler is active"

        link.silence()
        assert await mcs.get_unavailable_reason() == "the event log is not responding"
        link.heal()
        await log.close()
