"""Tests that heartbeats resume quickly after a log outage, so the cluster is not lost."""

import asyncio
import itertools

import pytest

from mcs.agent.agent import Agent
from mcs.errors import LeadershipLost
from mcs.events import codec, subjects
from mcs.events.decisions import ClusterLost, Policy
from mcs.events.frames import ObservationFrame
from mcs.events.observations import Ticked
from mcs.names import CLOCK
from mcs.settings import SOURCE, AgentSettings, LeaseSettings
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.sealing import PlainSealing
from mcs.testing.virtual_time import VirtualClock, run_virtually
from tests.scheduler.terms import Terms
from tools.polling import eventually

LOST_AFTER_S = 10
RECONNECT_S = 1.0
TICK = codec.encode(ObservationFrame(cluster=CLOCK, channel="", events=(Ticked(),)))
SETTINGS = AgentSettings(cluster="c1", lease=LeaseSettings(namespace="default"), heartbeat_s=1.0)


class Federation(Terms):
    """A scheduler and the agent of cluster c1. Setting `deposed` ends the agent's term."""

    async def __aenter__(self):
        self.start("scheduler", policy=Policy(lost_after_s=LOST_AFTER_S))
        self.deposed = asyncio.Event()
        self.connection, ids = self.broker.connect(), itertools.count()
        self.agent = Agent(
            SETTINGS,
            cluster=MemoryCluster("c1", VirtualClock()),
            log=self.connection,
            requests=self.connection,
            sealing=PlainSealing("c1"),
            clock=VirtualClock(),
            draw_id=lambda: f"id-{next(ids)}",
            controllers=[(SOURCE, self._end_term)],
        )
        self._running = asyncio.create_task(self.agent.run())
        await eventually(lambda: self.processes["scheduler"].scheduler.state.membership.members)
        return self

    async def __aexit__(self, *_):
        self._running.cancel()
        await asyncio.gather(self._running, return_exceptions=True)
        await super().__aexit__()

    async def _end_term(self, _context):
        await self.deposed.wait()
        raise LeadershipLost("the Lease was not renewed")

    async def interrupt_log(self, seconds):
        """Freeze the log for some time, then wait until the cluster could have been lost."""
        for connection in self.broker.connections:
            connection.cut()
        await asyncio.sleep(seconds)
        # A server that resumes first stores what waited in its sockets. Log time runs from then on,
        # although the clients have not reconnected yet.
        self.broker.store([(subjects.TICKS, TICK)])
        await asyncio.sleep(RECONNECT_S)
        for connection in self.broker.connections:
            connection.mend()
        await asyncio.sleep(LOST_AFTER_S)


@pytest.mark.parametrize("outage_s", [10.6, 11.6, 12.6, 13.6, 14.6])
def test_a_cluster_is_not_lost_after_a_log_outage_regardless_of_retry_timing(outage_s):
    async def run():
        async with Federation() as federation:
            # The outage begins just before a heartbeat is due.
            await asyncio.sleep(0.9)
            await federation.interrupt_log(outage_s)
            return federation.decided(ClusterLost)

    assert run_virtually(run()) == []


@pytest.mark.parametrize("outage_s", [35, 45])
def test_a_cluster_is_not_lost_if_its_agent_loses_leadership_during_a_log_outage(outage_s):
    async def run():
        async with Federation() as federation:
            outage = asyncio.create_task(federation.interrupt_log(outage_s))
            federation.deposed.set()
            await eventually(lambda: federation.agent.context is None)
            federation.deposed.clear()
            await outage
            return federation.decided(ClusterLost)

    assert run_virtually(run()) == []


def test_a_cluster_is_not_lost_if_its_agent_loses_the_lease_repeatedly():
    async def run():
        async with Federation() as federation:
            federation.deposed.set()
            await asyncio.sleep(60)
            return federation.decided(ClusterLost)

    assert run_virtually(run()) == []


def test_a_cluster_is_lost_if_its_agent_stays_disconnected_while_the_log_is_available():
    async def run():
        async with Federation() as federation:
            federation.connection.cut()
            return await eventually(lambda: federation.decided(ClusterLost))

    assert run_virtually(run()) == [ClusterLost(cluster="c1")]
