"""The probes of an agent, and of its connections to NATS."""

import asyncio
import contextlib
import functools
import json

import aiohttp
import msgspec
import pytest

from mcs.adapters.nats.event_log import connect
from mcs.adapters.nats.streams import apply_streams
from mcs.adapters.process.clock import SystemClock
from mcs.agent.leader_election import LeaderElector
from mcs.app import agent
from mcs.app.log_source import LogSource
from mcs.app.process import ProcessSettings
from mcs.app.webhook import WebhookSettings
from mcs.events import codec, subjects
from mcs.events.event import LogPosition
from mcs.events.frames import DecisionFrame
from mcs.kubernetes.kinds import LEASES, NAMESPACES
from mcs.kubernetes.pods.cluster_labels import CLUSTER_LABEL, PROPERTIES
from mcs.names import OPEN_NAMESPACE, Keys
from mcs.settings import AgentSettings, LeaseSettings
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.nats_server import embedded_server
from tests.decisions.placements import ID, placed
from tools.polling import eventually
from tools.process.free_ports import reserve_port
from tools.servers.silent_link import SilentLink

pytestmark = pytest.mark.real_time  # the agent opens sockets

LEASE = LeaseSettings(namespace="default", duration_s=2, renew_s=1.5, retry_s=0.2)


class Running:
    """An agent on a cluster in memory."""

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

    async def looks(self, count):
        """Wait until the Lease was read or written so often."""
        enough = asyncio.Event()

        async def look(request):
            nonlocal count
            count -= request.kind is LEASES
            if count <= 0:
                enough.set()

        self.cluster.before = look
        await asyncio.wait_for(enough.wait(), 60)

    async def says(self, path, status, text):
        """Wait for this answer, and return its whole text."""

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


async def test_a_new_agent_without_nats_is_ready_only_if_no_other_one_leads(monkeypatch):
    monkeypatch.setattr(agent, "_SEARCH_S", 0.0)
    nobody = reserve_port()
    running = Running(monkeypatch, f"nats://127.0.0.1:{nobody.port}")
    other = LeaderElector(running.cluster, SystemClock(), Keys("m.example"), LEASE, "c1-other")
    await other.acquire()
    has_quorum = asyncio.create_task(other.renew())
    async with running:
        await running.says("/readyz", 503, "NATS does not answer yet")
        await running.looks(30)  # for longer than a Lease that is not renewed
        await running.says("/readyz", 503, "NATS does not answer yet")
        has_quorum.cancel()
        await running.says("/readyz", 200, "ok")
        await running.says("/healthz", 200, "ok")
    nobody.release()


async def test_an_agent_has_the_labels_that_its_cluster_states(monkeypatch):
    found = asyncio.get_running_loop().create_future()

    async def start_webhook(*_, labels, **_others):
        found.set_result(await labels())
        await asyncio.Event().wait()

    monkeypatch.setattr(agent, "start_webhook", start_webhook)
    running = Running(monkeypatch, "nats://127.0.0.1:1")
    for name in ("country", CLUSTER_LABEL):
        stated = {"metadata": {"name": name}, "spec": {"value": "de"}}
        await running.cluster.create(PROPERTIES[0], stated)
    async with running:
        labels = await asyncio.wait_for(found, 60)
    assert labels == {"country": "de", CLUSTER_LABEL: "c1"}


@pytest.mark.live
async def test_a_ready_agent_names_a_silent_nats_and_fails_if_nothing_connects_again(
    tmp_path, monkeypatch
):
    monkeypatch.setattr("mcs.adapters.nats.event_log._PING_S", 0.1)
    async with embedded_server(tmp_path) as server, SilentLink(server.port) as link:
        log = await connect(server.url)
        await apply_streams(log)
        await log.close()
        async with Running(monkeypatch, f"nats://127.0.0.1:{link.port}") as running:
            await running.says("/readyz", 200, "ok\n")
            link.silence()
            await running.says("/readyz", 200, f"127.0.0.1:{link.port} does not answer")
            await running.says("/healthz", 200, "ok\n")
            link.heal(forget=True)
            await running.says("/readyz", 200, "ok\n")
            link.silence()
            monkeypatch.setattr(  # a defect: it gives up
                "mcs.adapters.nats.tolerant_client.TolerantClient._attempt_reconnect",
                functools.partialmethod(give_up),
            )
            await running.says("/healthz", 503, "nothing tries to connect again")
            link.heal()


@pytest.mark.live
async def test_an_agent_says_over_http_what_waits_also_while_nats_is_silent(tmp_path, monkeypatch):
    monkeypatch.setattr("mcs.adapters.nats.event_log._PING_S", 0.1)
    monkeypatch.setattr("mcs.agent.controllers.whoami", user_name)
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
    async with embedded_server(tmp_path) as server, SilentLink(server.port) as link:
        log = await connect(server.url)
        await apply_streams(log)
        await log.append([(subjects.decision("c1", "c9"), codec.encode(frame))])
        await log.close()
        running = Running(monkeypatch, f"nats://127.0.0.1:{link.port}")
        opted_in = {"metadata": {"labels": OPEN_NAMESPACE}}
        await running.cluster.patch(NAMESPACES, "default", opted_in)
        async with running:
            text = await running.says("/debug/placements", 200, "cluster c9 is asked for the pod")
            shown = json.loads(text)
            assert shown["waits_for"] == ""
            assert shown["placements"][ID]["pod"] == "default/a"
            assert shown["queues"]["executor"] == {"depth": 0, "oldest": "", "waited_s": 0.0}
            await running.says("/metrics", 200, 'mcs_workqueue_depth{queue="executor"} 0.0')

            link.silence()
            away = f"127.0.0.1:{link.port} does not answer"
            shown = json.loads(await running.says("/debug/placements", 200, away))
            assert away in shown["waits_for"]
            assert ID in shown["placements"]
            link.heal()


async def user_name(_cluster, _clock):
    return "agent"


async def give_up(client):
    await client._disconnected_cb()
