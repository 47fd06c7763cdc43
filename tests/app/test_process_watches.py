"""An agent or a relay opens one watch for each kind and selector."""

import asyncio
from collections import Counter
from types import SimpleNamespace
from unittest.mock import AsyncMock

import pytest
from prometheus_client import CollectorRegistry

from mcs.app import agent as agent_app
from mcs.kubernetes.kinds import LEASES, NAMESPACES
from mcs.networking.cilium_policies import NETWORK_PLUGIN_ANNOTATION
from mcs.relay.context import RelayContext
from mcs.relay.relay import Relay
from mcs.settings import RELAY, SOURCE, TARGET, AgentSettings, LeaseSettings, RelaySettings
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.event_log import MemoryBroker
from mcs.testing.sealing import PlainSealing
from mcs.testing.tcp import MemoryTcpNetwork
from mcs.testing.udp import MemoryUdpNetwork
from mcs.testing.virtual_time import VirtualClock
from mcs.tunnel.tunnels import Tunnels
from tests.support.members import running

pytestmark = [
    pytest.mark.virtual_time,
    pytest.mark.parametrize("roles", [(SOURCE,), (TARGET,), (SOURCE, TARGET)], ids="+".join),
]
LEASE = LeaseSettings(namespace="default")


class WatchCountingCluster(MemoryCluster):
    def __init__(self, clock):
        super().__init__("c1", clock)
        self.started = Counter()

    def watch(self, kind, *, since, **selectors):
        self.started[kind.plural, *filter(None, selectors.values())] += 1
        return super().watch(kind, since=since, **selectors)

    def check_new_watches(self):
        assert {key: count for key, count in self.started.items() if count > 1} == {}
        assert self.watches == len(self.started) > 0
        self.started.clear()


@pytest.mark.parametrize("relay", [False, True])
async def test_an_agent_has_no_duplicate_watches_and_a_standby_has_none(monkeypatch, roles, relay):
    monkeypatch.setattr(agent_app, "SystemClock", VirtualClock)
    monkeypatch.setattr("mcs.agent.controllers.fetch_own_username", AsyncMock(return_value="agent"))
    clock = VirtualClock()
    cluster, log = WatchCountingCluster(clock), MemoryBroker(clock).connect()
    settings = AgentSettings(
        cluster="c1", roles=roles, lease=LEASE, relay=relay, stand_in_image="mcs"
    )
    admission = SimpleNamespace(webhook=SimpleNamespace(run=asyncio.Event().wait))
    agent = agent_app._build_agent(
        settings, cluster, [log, log], admission, CollectorRegistry(), servers=None
    )
    async with running(agent):
        await asyncio.sleep(10)
        assert agent.context.observer.complete.is_set()
        cluster.check_new_watches()

        cluster.end_watches()
        await asyncio.sleep(10)
        cluster.check_new_watches()

        taken = {"spec": {"holderIdentity": "other"}}
        await cluster.patch(LEASES, LEASE.name, taken, namespace=LEASE.namespace)
        await asyncio.sleep(LEASE.duration_s / 2)
        assert (agent.context, cluster.watches) == (None, 0)

        await asyncio.sleep(LEASE.duration_s * 2)
        cluster.check_new_watches()


async def test_a_relay_has_no_duplicate_watches(roles):
    clock, settings = VirtualClock(), RelaySettings(cluster="c1", roles=roles)
    cluster, log = WatchCountingCluster(clock), MemoryBroker(clock).connect()
    metadata = {"name": settings.namespace, "annotations": {NETWORK_PLUGIN_ANNOTATION: "cilium"}}
    await cluster.create(NAMESPACES, {"metadata": metadata})
    tunnels = Tunnels(
        "c1", RELAY, bus=log, sealing=PlainSealing("c1"), clock=clock, draw_id=lambda: "id"
    )
    context = RelayContext(
        settings,
        cluster=cluster,
        log=log,
        tunnels=tunnels,
        network=MemoryTcpNetwork(),
        udp=MemoryUdpNetwork(),
        clock=clock,
    )
    relay = Relay(context)
    async with running(relay):
        await asyncio.sleep(10)
        assert not relay.get_unready_reason()
        cluster.check_new_watches()
    assert cluster.watches == 0
