"""The query server answers the requests of agents, within limits on concurrency and time."""

import asyncio
import contextlib
from functools import partial

import msgspec
import pytest

from mcs.adapters.process.clock import SystemClock
from mcs.errors import BadName, BadSettings, NoSuchMoment, Unavailable
from mcs.events.observations import ProxyGone
from mcs.query.errors import NotInLog
from mcs.query.listings.pods import PodFilter
from mcs.query.pods.references import PodOrWorkload
from mcs.query.scoped import slots
from mcs.query.scoped.answers import compute_response
from mcs.query.scoped.client import ScopedQueryClient
from mcs.query.scoped.messages import decode_answer
from mcs.query.scoped.server import MAX_RUNNING_TIME_S, QueryServer
from mcs.runtime.control.queries import QueryKind, QueryRequest, forward_query
from mcs.testing.event_log import MemoryBroker
from tests.planning.ask.manifests import job
from tests.query.scoped.tenants import add_pod, create_history, create_world
from tools.polling import eventually

DEFAULT = PodFilter(namespace="default")


class SlowFork:
    """A fake process runner that delays each query by `duration_s`, and counts running queries."""

    def __init__(self):
        self.duration_s = 0
        self.running = self.most_running = 0

    async def start(self, work):
        self.running += 1
        self.most_running = max(self.most_running, self.running)
        try:
            await asyncio.sleep(self.duration_s)
            return work()
        finally:
            self.running -= 1


class Installation:
    """The event log and the broker for a query server under test.

    The log has the pod `first`, and the pod `second`, which was created ten minutes later.
    The pod `gone` was deleted before both.
    """

    def __init__(self):
        self.world = create_world()
        add_pod(self.world, "c1", "default", "gone", workload="Job/night")
        self.world.proxies("c1", ProxyGone(uid="uid-gone", namespace="default", name="gone"))
        for name in "first", "second":
            self.world.tick(600)
            add_pod(self.world, "c1", "default", name)
            self.world.cycle()
        self.broker, self.fork = MemoryBroker(SystemClock()), SlowFork()
        self.connection = self.broker.connect()

    def connect(self, cluster="c1", **changes):
        """Return a client that sends its queries through the agent of a cluster.

        The keyword arguments override fields of each request.
        """
        forward = partial(forward_query, self.broker.connect(), cluster)
        return ScopedQueryClient(lambda sent: forward(msgspec.structs.replace(sent, **changes)))


@contextlib.asynccontextmanager
async def run_server():
    site = Installation()
    server = QueryServer(create_history(site.world), site.connection, site.fork)
    running = asyncio.create_task(server.run())
    try:
        await eventually(lambda: site.connection.answering)
        yield site
    finally:
        running.cancel()
        await asyncio.wait([running])


async def list_names(client, at=""):
    return [row.name for row in (await client.pods(DEFAULT, at)).pods]


async def test_the_sender_of_a_request_determines_the_source_cluster():
    async with run_server() as site:
        assert await list_names(site.connect("c1")) == ["first", "second"]
        assert await list_names(site.connect("c2")) == []
        with pytest.raises(BadName):
            await list_names(site.connect("_standby"))


async def test_a_child_process_inherits_the_usage_of_teams_instead_of_recomputing_it(monkeypatch):
    inherited = []

    def record_teams(state, *arguments):
        inherited.extend(state.team_usage.used)
        return compute_response(state, *arguments)

    monkeypatch.setattr("mcs.query.scoped.server.compute_response", record_teams)
    async with run_server() as site:
        await site.connect().why(PodOrWorkload(namespace="default", name="second"))

    assert ("c1", "default") in inherited


async def test_a_query_with_at_sees_the_past_state_and_rejects_invalid_times():
    async with run_server() as site:
        client, second = site.connect(), PodOrWorkload(namespace="default", name="second")

        assert await list_names(client, "5m") == ["first"]
        assert (await client.why(second)).pod.name == "second"
        with pytest.raises(NotInLog):
            await client.why(second, "5m")
        with pytest.raises(NoSuchMoment):
            await list_names(client, "7d")
        with pytest.raises(BadSettings):
            await list_names(client, "teatime")


async def test_a_time_before_the_creation_of_the_namespace_is_refused():
    async with run_server() as site:
        client = site.connect(namespace_created_ns=site.world.now_ns - 60 * 10**9)

        assert await list_names(client) == ["second"]
        for at in "5m", "dec:2":
            with pytest.raises(NoSuchMoment, match="namespace default was created"):
                await list_names(client, at)


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({"namespace": ""}, "names no namespace"),
        ({"body": b"\xc1"}, "cannot read the query"),
        ({"kind": "nodes"}, "same version of mcs"),
        ({"body": msgspec.msgpack.encode({"filter": {}, "newer": 1})}, "unknown field `newer`"),
    ],
)
async def test_an_invalid_request_is_refused(changes, words):
    async with run_server() as site:
        with pytest.raises(BadSettings, match=words):
            await list_names(site.connect(**changes))


async def test_a_query_is_stopped_at_the_time_limit():
    async with run_server() as site:
        site.fork.duration_s = MAX_RUNNING_TIME_S + 1

        with pytest.raises(Unavailable, match="time limit of 10 seconds"):
            await list_names(site.connect())
        assert site.fork.running == 0


async def count_refusals(queries):
    results = await asyncio.gather(*queries, return_exceptions=True)
    assert all(isinstance(each, list | Unavailable) for each in results)
    return sum(isinstance(each, Unavailable) for each in results)


@pytest.mark.parametrize(
    ("limit", "choose_tenant"),
    [
        (slots.MAX_QUERIES_PER_NAMESPACE, lambda _: ("c1", "a")),
        (slots.MAX_QUERIES_PER_CLUSTER, lambda number: ("c1", f"n{number}")),
        (slots.MAX_QUERIES, lambda number: (f"c{number}", "a")),
    ],
)
async def test_queries_above_a_concurrency_limit_are_refused(limit, choose_tenant):
    async with run_server() as site:
        site.fork.duration_s = 0.1
        tenants = map(choose_tenant, range(limit + 2))
        clients = [site.connect(cluster, namespace=name) for cluster, name in tenants]

        assert await count_refusals(map(list_names, clients)) == 2
        assert site.fork.most_running < slots.MAX_RUNNING_QUERIES
        assert await count_refusals([list_names(clients[0])]) == 0


async def test_many_slow_queries_from_one_namespace_do_not_starve_other_queries():
    async with run_server() as site:
        site.fork.duration_s = 9
        greedy = [site.connect().ask([job()], namespace="default") for _ in range(5)]
        flood = asyncio.gather(*greedy, return_exceptions=True)
        await asyncio.sleep(1)
        site.fork.duration_s = 0
        began_s = asyncio.get_running_loop().time()

        assert await list_names(site.connect()) == ["first", "second"]
        assert asyncio.get_running_loop().time() == began_s
        site.fork.duration_s = 9
        assert await list_names(site.connect("c2"), "5m") == []
        assert "the query server is busy" in str((await flood)[-1])


async def test_an_agent_explains_that_no_query_server_is_installed():
    request = QueryRequest(kind=QueryKind.PODS, namespace="default")

    response = await forward_query(MemoryBroker(SystemClock()).connect(), "c1", request)

    with pytest.raises(Unavailable, match=r"older than the agent's.* mcs-query-server"):
        decode_answer(response, dict)


@pytest.mark.parametrize(("kind", "name"), [("job", "night"), ("", "gone")])
async def test_deleted_pods_are_explained_only_to_their_own_tenant(kind, name):
    reference = PodOrWorkload(namespace="default", name=name, kind=kind)
    async with run_server() as site:
        answer = await site.connect().why(reference)

        assert (answer.pod or answer.workload.groups[0].example).name == "gone"
        for stranger in (
            site.connect("c2"),
            site.connect(namespace="other"),
            site.connect(namespace_created_ns=site.world.now_ns),
        ):
            with pytest.raises(NotInLog):
                await stranger.why(reference)
