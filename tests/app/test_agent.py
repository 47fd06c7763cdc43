"""Tests for the health probes of an agent, with and without a connection to NATS."""

import asyncio
import contextlib
import functools
import json

import aiohttp
import msgspec
import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import create_or_validate_streams
from mcs.adapters.process.clock import SystemClock
from mcs.agent.leader_election import LeaderElector
from mcs.app import agent
from mcs.app.log_source import LogSource
from mcs.app.process import ProcessSettings
from mcs.app.webhook import WebhookSettings
from mcs.events import codec, subjects
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame
from mcs.kubernetes.cluster_labels import CLUSTER_NAME_LABEL, CLUSTER_PROPERTY_KINDS
from mcs.kubernetes.kinds import LEASES, NAMESPACES
from mcs.names import OPEN_NAMESPACE, Keys
from mcs.settings import AgentSettings, LeaseSettings
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.nats_server import embedded_server
from tests.decisions.placements import ID, placed
from tools.polling import eventually
from tools.process.free_ports import reserve_port
from tools.servers.partitionable_link import PartitionableLink

pytestmark = pytest.mark.real_time  # the agent opens sockets

LEASE = LeaseSettings(namespace="default", duration_s=2, renew_s=1.5, retry_s=0.2)


class Running:
    """An agent that runs against an in-memory cluster."""

    def __init__(self, monkeypatch, url):
        self.cluster = MemoryCluster("c1", SystemClock())
        self.port, self._webhook = reserve_port(), reserve_port()
        monkeypatch.setattr(agent, "connect", self.connect)
        self._options = (
            LogSource(url=url),
            AgentSettings(cluster="c1", lease=LEASE),
            WebhookSettings(port=self._webhook.port),
            ProcessSettings(metrics_port=self.port.port),
        )

    async def connect(self, _kubeconfig, _context):
        self.cluster.close = contextlib.AsyncExitStack().aclose
        return self.cluster

    async def __aenter__(self):
        self.task = asyncio.create_task(agent.run_agent(*self._options))
        return self

    async def __aexit__(self, *_error):
        self.task.cancel()
        await asyncio.wait([self.task])
        self.port.release()
        self._webhook.release()

    async def wait_for_lease_requests(self, count):
        """Wait until the Lease has been read or written `count` times."""
        enough = asyncio.Event()

        async def look(request):
            nonlocal count
            count -= request.kind is LEASES
            if count <= 0:
                enough.set()

        self.cluster.before = look
        await asyncio.wait_for(enough.wait(), 60)

    async def wait_for_response(self, path, status, text):
        """Wait until a path responds with a status and contains a text, and return the body."""

        async def fetch():
            assert not self.task.done(), self.task
            async with session.get(f"http://127.0.0.1:{self.port.port}{path}") as answer:
                return answer.status, await answer.text()

        async with aiohttp.ClientSession() as session:
            _, body = await eventually(
                fetch,
                accept=lambda found: found[0] == status and text in found[1],
                ignoring=(aiohttp.ClientError,),
            )
        return body


async def test_a_new_agent_without_nats_is_ready_only_if_no_other_agent_is_the_leader(monkeypatch):
    monkeypatch.setattr(agent, "_NATS_WAIT_S", 0.0)
    nobody = reserve_port()
    running = Running(monkeypatch, f"nats://127.0.0.1:{nobody.port}")
    other = LeaderElector(running.cluster, SystemClock(), Keys("m.example"), LEASE, "c1-other")
    await other.acquire()
    has_quorum = asyncio.create_task(other.renew())
    async with running:
        await running.wait_for_response("/readyz", 503, "not connected to NATS yet")
        # This takes longer than an unrenewed Lease needs to expire.
        await running.wait_for_lease_requests(30)
        await running.wait_for_response("/readyz", 503, "not connected to NATS yet")
        has_quorum.cancel()
        await running.wait_for_response("/readyz", 200, "ok")
        await running.wait_for_response("/healthz", 200, "ok")
    nobody.release()


async def test_an_agent_gets_its_labels_from_cluster_properties(monkeypatch):
    found = asyncio.get_running_loop().create_future()

    async def start_webhook(*_, labels, **_others):
        found.set_result(await labels())
        await asyncio.Event().wait()

    monkeypatch.setattr(agent, "start_webhook", start_webhook)
    running = Running(monkeypatch, "nats://127.0.0.1:1")
    for name in ("country", CLUSTER_NAME_LABEL):
        stated = {"metadata": {"name": name}, "spec": {"value": "de"}}
        await running.cluster.create(CLUSTER_PROPERTY_KINDS[0], stated)
    async with running:
        labels = await asyncio.wait_for(found, 60)
    assert labels == {"country": "de", CLUSTER_NAME_LABEL: "c1"}


@pytest.mark.live
async def test_readyz_reports_a_nats_outage_and_healthz_fails_if_reconnecting_stops(
    tmp_path, monkeypatch
):
    async with embedded_server(tmp_path) as server, PartitionableLink(server.port) as link:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        await log.close()
        monkeypatch.setattr("mcs.adapters.nats.event_log._PING_S", 0.1)
        async with Running(monkeypatch, f"nats://127.0.0.1:{link.port}") as running:
            await running.wait_for_response("/readyz", 200, "ok\n")
            link.silence()
            await running.wait_for_response("/readyz", 200, f"127.0.0.1:{link.port} is unreachable")
            await running.wait_for_response("/healthz", 200, "ok\n")
            link.heal(forget=True)
            await running.wait_for_response("/readyz", 200, "ok\n")
            link.silence()
            # Simulate a bug that makes the client stop reconnecting.
            monkeypatch.setattr(
                "mcs.adapters.nats.tolerant_client.ResilientNatsClient._attempt_reconnect",
                functools.partialmethod(give_up),
            )
            await running.wait_for_response("/healthz", 503, "has stopped reconnecting")
            link.heal()


@pytest.mark.live
async def test_the_debug_endpoint_lists_pending_placements_even_while_nats_is_unreachable(
    tmp_path, monkeypatch
):
    monkeypatch.setattr("mcs.agent.controllers.fetch_own_username", user_name)
    decided = msgspec.structs.replace(placed(target="c1"), source="c9")
    frame = DecisionFrame(
        term=1,
        cycle=1,
        based_on=0,
        previous="",
        events=(decided,),
        observations_digest="",
        state_digest="",
        previous_on_subject=LogPosition(),
    )
    async with embedded_server(tmp_path) as server, PartitionableLink(server.port) as link:
        log = await connect(server.url)
        await create_or_validate_streams(log)
        await log.append([(subjects.decision("c1", "c9"), codec.encode(frame))])
        await log.close()
        monkeypatch.setattr("mcs.adapters.nats.event_log._PING_S", 0.1)
        running = Running(monkeypatch, f"nats://127.0.0.1:{link.port}")
        opted_in = {"metadata": {"labels": OPEN_NAMESPACE}}
        await running.cluster.patch(NAMESPACES, "default", opted_in)
        async with running:
            text = await running.wait_for_response(
                "/debug/placements", 200, "waiting for the pod manifest from cluster c9"
            )
            shown = json.loads(text)
            assert shown["waits_for"] == ""
            assert shown["placements"][ID]["pod"] == "default/a"
            assert shown["queues"]["executor"] == {"depth": 0, "oldest": "", "waited_s": 0.0}
            await running.wait_for_response(
                "/metrics", 200, 'mcs_workqueue_depth{queue="executor"} 0.0'
            )

            link.silence()
            away = f"127.0.0.1:{link.port} is unreachable"
            shown = json.loads(await running.wait_for_response("/debug/placements", 200, away))
            assert away in shown["waits_for"]
            assert ID in shown["placements"]
            link.heal()


async def user_name(_cluster, _clock):
    return "agent"


async def give_up(client):
    await client._disconnected_cb()
