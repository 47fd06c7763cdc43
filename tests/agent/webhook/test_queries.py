"""The webhook that answers PlacementQueries, tested with a fake query server."""

import asyncio
import base64
import json

import msgspec
import pytest

from mcs.agent.webhook.queries import (
    MAX_OPEN_QUERIES,
    MAX_OPEN_QUERIES_PER_NAMESPACE,
    QueryAdmissionHandler,
)
from mcs.errors import Unreachable
from mcs.kubernetes.kinds import NAMESPACES
from mcs.runtime.control.queries import QueryRequest, QueryResponse
from mcs.testing.api_server.cluster import MemoryCluster


class Agent:
    """The webhook handler under test, with a fake clock, cluster and connection to NATS."""

    def __init__(self):
        self.now_s = 1_800_000_000
        self.cluster = MemoryCluster("c1", self)
        self.handler = QueryAdmissionHandler("c1", self.cluster, self)
        self.handler.requests = self
        self.forwarded = asyncio.Queue()
        self.may_answer = asyncio.Event()
        self.may_answer.set()

    def now(self):
        return self.now_s

    async def ask(self, _subject, data, *, timeout_s):
        self.forwarded.put_nowait(msgspec.msgpack.decode(data, type=QueryRequest))
        await self.may_answer.wait()
        return msgspec.msgpack.encode(QueryResponse(body=b"answer"))

    async def query(self, namespace, /, **fields):
        return await self.review({"podNamespace": namespace, "command": "pods", **fields})

    async def review(self, spec):
        """Return the status that the webhook writes into a PlacementQuery."""
        review = {"request": {"uid": "r", "object": {"spec": spec}}}
        _, body = await self.handler.review(json.dumps(review).encode())
        (operation,) = json.loads(base64.b64decode(json.loads(body)["response"]["patch"]))
        return operation["value"]

    async def open_queries(self, namespaces):
        """Start one query for each namespace, withhold the answers, and return the tasks."""
        self.may_answer.clear()
        tasks = [asyncio.create_task(self.query(each)) for each in namespaces]
        for _ in tasks:
            await self.forwarded.get()
        return tasks


ANSWERED = {"answer": base64.b64encode(b"answer").decode()}


@pytest.mark.parametrize("namespace", ["ml", ""])
async def test_a_query_is_limited_to_the_namespace_that_the_api_server_authorized(namespace):
    agent = Agent()

    status = await agent.query(namespace, arguments="eA==", allNamespaces=True, namespace="other")

    request = agent.forwarded.get_nowait()
    assert status == ANSWERED
    assert (request.namespace, request.all_namespaces) == (namespace, not namespace)
    assert request.body == b"x"


async def test_a_forwarded_query_carries_the_creation_time_of_its_namespace():
    agent = Agent()
    await agent.cluster.create(NAMESPACES, {"metadata": {"name": "ml"}})
    agent.now_s += 100

    await agent.query("ml")
    await agent.query("deleted")

    times_ns = [agent.forwarded.get_nowait().namespace_created_ns for _ in range(2)]
    assert times_ns == [1_800_000_000 * 10**9, 1_800_000_100 * 10**9]


@pytest.mark.parametrize(
    "spec",
    [
        None,
        {"command": "pods"},
        {"podNamespace": None, "command": "pods"},
        {"podNamespace": "ml", "command": "pods", "arguments": "not base64"},
        {"podNamespace": "ml", "command": "from-a-newer-version"},
    ],
)
async def test_an_invalid_query_is_not_forwarded(spec):
    agent = Agent()

    assert (await agent.review(spec))["reason"] == "BadSettings"
    assert agent.forwarded.empty()


@pytest.mark.parametrize("name", ["ml/secrets/token", "../nodes/n1", "ml?watch=1", "ML", "n" * 64])
async def test_the_agent_sends_no_request_for_an_invalid_namespace_name(name):
    """For a user who may list pods in the whole cluster, RBAC authorizes any namespace name."""
    agent, requests = Agent(), []

    async def record(request):
        requests.append(request)

    agent.cluster.before = record

    assert "not a valid namespace name" in (await agent.query(name))["message"]
    assert not requests
    assert agent.forwarded.empty()


async def test_a_query_fails_if_its_namespace_cannot_be_read_or_nats_is_not_connected():
    agent = Agent()

    async def fail(_request):
        raise Unreachable("down")

    agent.cluster.before = fail
    assert "cannot read namespace ml" in (await agent.query("ml"))["message"]
    agent.handler.requests = None
    assert "not connected to NATS" in (await agent.query(""))["message"]
    assert agent.forwarded.empty()


async def test_a_namespace_at_its_query_limit_does_not_block_other_namespaces():
    agent = Agent()
    tasks = await agent.open_queries(["ml"] * MAX_OPEN_QUERIES_PER_NAMESPACE)

    assert (await agent.query("ml"))["reason"] == "Busy"

    tasks += await agent.open_queries(["web"])
    agent.may_answer.set()
    assert await asyncio.gather(*tasks) == [ANSWERED] * len(tasks)


async def test_queries_beyond_the_limit_are_refused_until_a_running_query_is_cancelled():
    agent = Agent()
    first, *others = await agent.open_queries(f"team-{n}" for n in range(MAX_OPEN_QUERIES))

    assert (await agent.query("ml"))["reason"] == "Busy"

    first.cancel()
    await asyncio.wait([first])
    others += await agent.open_queries(["ml"])
    agent.may_answer.set()
    assert await asyncio.gather(*others) == [ANSWERED] * MAX_OPEN_QUERIES
