"""Takeovers and queries in a federation with a full retention period and distant clusters."""

import asyncio
import uuid

import pytest

from mcs.adapters.nats.tolerant_client import cancel_until_done
from mcs.adapters.process.clock import SystemClock
from mcs.events.decisions import Policy
from mcs.events.frames import SCHEMA
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import SchedulerSettings
from tests.control_planes.pods import condition, path, pod
from tools.aging.federation import AgedFederation
from tools.aging.history import LogAge
from tools.polling import eventually

pytestmark = pytest.mark.kubernetes

NODE_LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/mcs-c2"
# The log has more than 100 MB. Only its last few hundred messages concern a starting agent.
MAX_START_BYTES = 3_000_000


async def run_daily_compaction(federation, schema):
    """Run a scheduler for which a compaction is due, because the test cannot wait for a day."""
    log = await federation.connect()
    settings = SchedulerSettings(hold_schema=schema, policy=Policy(compact_every_s=10))
    scheduler = Scheduler(log, log, SystemClock(), settings, draw_id=lambda: uuid.uuid4().hex)
    running = asyncio.create_task(scheduler.run())
    try:
        await eventually(lambda: scheduler.state.compaction.completed, timeout_s=120)
    finally:
        await cancel_until_done(running)
        await log.close()


@pytest.mark.parametrize("schema", [SCHEMA, pytest.param(20, marks=pytest.mark.soak)])
async def test_agents_and_schedulers_take_over_without_reading_the_old_log(schema):
    policy = {"hold-schema": schema} if schema < SCHEMA else {}
    async with AgedFederation("c1", "c2", age=LogAge(schema=schema), policy=policy) as federation:
        source, target = federation.planes.values()
        await target.add_nodes(1)
        await source.apply(pod("before", namespace="default", cluster="c2"))
        await source.apply(pod("huge", namespace="default", cluster="c2", cpu="1000"))
        before = await source.api.wait_pod("before", "Running", timeout_s=90)

        federation.scheduler.kill()
        if schema < SCHEMA:
            await run_daily_compaction(federation, schema)
        await asyncio.gather(*(asyncio.to_thread(each.stop) for each in federation.agents.values()))
        renewed = (await source.api.get(NODE_LEASE))["spec"]["renewTime"]
        received = {name: link.received_bytes for name, link in federation.links.items()}
        await federation.scheduler.start()
        await asyncio.gather(*(each.start() for each in federation.agents.values()))
        await source.apply(pod("after", namespace="default", cluster="c2"))

        await source.api.wait_pod("after", "Running", timeout_s=90)
        await source.api.wait(NODE_LEASE, lambda lease: lease["spec"]["renewTime"] != renewed)
        for name, link in federation.links.items():
            assert 0 < link.received_bytes - received[name] < MAX_START_BYTES
        assert condition(await source.api.get("/api/v1/nodes/mcs-c2"), "Ready")["status"] == "True"
        assert (await source.api.get(path("default", "before")))["status"] == before["status"]
        assert "c2" in await federation.mcs("why", "default/before")
        assert "cpu" in (await federation.mcs("why", "default/huge")).lower()
        assert "pod.placed" in await federation.mcs("log", "default/after", "-o", "json")
        assert "job-1" in await federation.mcs("history", "default/job-1")
