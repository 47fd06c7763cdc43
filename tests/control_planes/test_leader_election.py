"""Leader election by a Lease of a real API server."""

import asyncio

import pytest

from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.process.clock import SystemClock
from mcs.agent.leader_election import LeaderElector
from mcs.errors import LeadershipLost
from mcs.kubernetes.kinds import LEASES
from mcs.log.checked_log import StreamFingerprint
from mcs.names import Keys
from mcs.ports import Stream
from mcs.settings import LeaseSettings
from tools.polling import eventually

pytestmark = pytest.mark.kubernetes


async def test_leader_election_can_renew_release_take_over_and_lose_a_lease(federation, namespace):
    settings = LeaseSettings(namespace=namespace, retry_s=0.05)
    cluster = await connect(str(federation.planes["c1"].kubeconfig))
    try:
        first, second = (
            LeaderElector(cluster, SystemClock(), Keys(), settings, name) for name in ("one", "two")
        )
        await first.acquire()
        holding = asyncio.create_task(first.renew())
        waiting = asyncio.create_task(second.acquire())
        first.known[Stream.DECISIONS] = StreamFingerprint("log-1", 42)
        version = (await lease(cluster, settings)).metadata.resource_version
        await eventually(
            lambda: lease(cluster, settings),
            accept=lambda found: found.metadata.resource_version != version,
        )
        assert first.is_leader()
        assert not waiting.done()

        holding.cancel()
        await asyncio.gather(holding, return_exceptions=True)
        await first.release()
        async with asyncio.timeout(30):
            await waiting
        assert second.is_leader()
        assert second.known == {Stream.DECISIONS: StreamFingerprint("log-1", 42)}
        assert (await lease(cluster, settings)).spec.holder_identity == "two"

        holding = asyncio.create_task(second.renew())
        spec = {"holderIdentity": "thief"}
        await cluster.patch(LEASES, settings.name, {"spec": spec}, namespace=namespace)
        with pytest.raises(LeadershipLost):
            async with asyncio.timeout(30):
                await holding
    finally:
        await cluster.close()


async def lease(cluster, settings):
    return await cluster.get(LEASES, settings.name, namespace=settings.namespace)
