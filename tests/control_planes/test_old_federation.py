"""Takeovers and queries in a federation with a full retention period and distant clusters."""

import asyncio

import pytest

from tests.control_planes.pods import condition, path, pod
from tools.aging.federation import AgedFederation

pytestmark = pytest.mark.kubernetes

NODE_LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-node-lease/leases/mcs-c2"
# The log has more than 100 MB. Only its last few hundred messages concern a starting agent.
MAX_START_BYTES = 3_000_000


async def test_agents_and_schedulers_take_over_without_reading_the_old_log():
    async with AgedFederation("c1", "c2") as federation:
        source, target = federation.planes.values()
        await target.add_nodes(1)
        await source.apply(pod("before", namespace="default", cluster="c2"))
        await source.apply(pod("huge", namespace="default", cluster="c2", cpu="1000"))
        before = await source.api.wait_pod("before", "Running", timeout_s=90)

        federation.scheduler.kill()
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
