"""A cluster can query only its own pods, and cannot read or answer another cluster's queries."""

import asyncio
import contextlib
from functools import partial

import msgspec
import pytest

from mcs.app.log_source import LogSource
from mcs.app.process import ProcessSettings
from mcs.app.query_server import run_query_server
from mcs.deployment.nats_accounts import NatsRole
from mcs.errors import Unavailable
from mcs.query.listings.pods import PodFilter
from mcs.query.scoped.client import ScopedQueryClient
from mcs.query.scoped.messages import PodsQuery
from mcs.runtime.control.queries import QueryKind, QueryRequest, forward_query
from tests.attacks.federation import AUDITOR, CLUSTERS, SCHEDULER, SOON_S, running_server
from tests.log_builder import World, node, proxy
from tests.planning.ask.manifests import job
from tools.polling import eventually

pytestmark = pytest.mark.live

REQUEST = QueryRequest(
    kind=QueryKind.PODS,
    all_namespaces=True,
    body=msgspec.msgpack.encode(PodsQuery(filter=PodFilter())),
)


@contextlib.asynccontextmanager
async def run_with_query_server(folder):
    """Yield a federation with a query server, and a query client for each of two clusters.

    Each of the two clusters has one pod.
    """
    world = World()
    for name in "cluster1", "cluster2":
        world.join(name, node(), proxies=[proxy(name)])
    async with running_server(folder) as federation:
        agents = {each.name: await federation.connect(each) for each in CLUSTERS[:2]}
        for _, subject, _, data in world.observations:
            await agents[subject.split(".")[2]].append([(subject, data)])
        source = LogSource(
            url=federation.server.url,
            credentials=federation.credentials(SCHEDULER),
            member=SCHEDULER,
            needs=NatsRole.SCHEDULER,
        )
        running = asyncio.create_task(run_query_server(source, ProcessSettings()))

        senders = (partial(forward_query, log, name) for name, log in agents.items())
        first, second = map(ScopedQueryClient, senders)
        try:
            await eventually(lambda: list_names(second), timeout_s=SOON_S, ignoring=Unavailable)
            yield federation, first, second
        finally:
            running.cancel()
            await asyncio.wait([running])


async def list_names(client):
    return [row.name for row in (await client.pods(PodFilter())).pods]


async def test_each_cluster_gets_only_its_own_pods_and_a_dry_run_changes_nothing(tmp_path):
    async with run_with_query_server(tmp_path) as (_, first, second):
        await first.ask([job(cpu="100m")], namespace="default")

        assert await list_names(first) == ["pod-cluster1"]
        assert await list_names(second) == ["pod-cluster2"]


@pytest.mark.parametrize("member", [CLUSTERS[1], AUDITOR], ids=["cluster", "auditor"])
async def test_another_member_cannot_send_receive_or_answer_the_queries_of_a_cluster(
    tmp_path, member
):
    async with run_with_query_server(tmp_path) as (federation, first, _):
        other, received = await federation.attack(member), []
        for sender in "cluster1", "*":
            for prefix in "mcs.ctl", "mcs.in":
                subject = f"{prefix}._scheduler.{sender}.queries"
                assert await other.ask(subject, msgspec.msgpack.encode(REQUEST)) is None

        async def receive(message):
            received.append(message.subject)

        await other.client.subscribe(">", cb=receive)
        await other.client.flush()
        assert await list_names(first) == ["pod-cluster1"]
        # NATS delivers messages in order. If the query had leaked to this subscriber, it would
        # arrive before the marker message `last`.
        await other.client.publish("last")
        await eventually(lambda: received)

        # The subscriber did not receive the query, so it does not know the reply subject and cannot
        # forge an answer.
        assert received == ["last"]
