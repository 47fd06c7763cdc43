"""How commands handle an API server that is busy, rejects their login or does not run.

`tests/control_planes/test_placement_queries.py` covers the responses of real API servers.
"""

import contextlib
import json

import pytest
from aiohttp import web
from aiohttp.test_utils import TestServer as HttpServer

from mcs.app import cluster_queries
from mcs.app.cluster_queries import open_query_sender
from mcs.errors import Unavailable
from mcs.runtime.control.queries import QueryKind, QueryRequest

pytestmark = pytest.mark.real_time

REQUEST = QueryRequest(kind=QueryKind.PODS, namespace="ml")
ANSWER = (201, {"status": {"answer": "eA=="}})
AGENT_IS_BUSY = (201, {"status": {"reason": "Busy", "message": "too many queries"}})
API_SERVER_IS_BUSY = (429, {"message": "too many requests"})


@contextlib.asynccontextmanager
async def connect_to_server(folder, responses):
    """Yield a sender, and a server that returns the given statuses and bodies in order."""

    async def respond(_request):
        status, body = responses.pop(0)
        return web.json_response(body, status=status)

    application = web.Application()
    application.router.add_post("/{path:.*}", respond)
    async with HttpServer(application) as server:
        kubeconfig = {
            "clusters": [{"name": "a", "cluster": {"server": str(server.make_url(""))}}],
            "contexts": [{"name": "a", "context": {"cluster": "a"}}],
        }
        (folder / "kubeconfig").write_text(json.dumps(kubeconfig))
        async with open_query_sender(str(folder / "kubeconfig"), "a") as sender:
            yield sender, server


@pytest.mark.parametrize("busy", [AGENT_IS_BUSY, API_SERVER_IS_BUSY])
async def test_a_query_is_retried_a_limited_number_of_times(tmp_path, monkeypatch, busy):
    monkeypatch.setattr(cluster_queries, "BUSY_RETRY_DELAYS_S", (0, 0))
    responses = [busy, busy, ANSWER, busy, busy, busy]

    async with connect_to_server(tmp_path, responses) as (sender, _):
        assert (await sender.send(REQUEST)).body == b"x"
        with pytest.raises(Unavailable, match="too many"):
            await sender.send(REQUEST)

    assert responses == []


async def test_the_error_for_an_expired_login_tells_the_user_to_log_in_again(tmp_path):
    async with connect_to_server(tmp_path, [(401, {})] * 2) as (sender, _):
        with pytest.raises(Unavailable, match="log in again"):
            await sender.send(REQUEST)


async def test_an_unreachable_api_server_is_reported_with_its_address(tmp_path):
    async with connect_to_server(tmp_path, []) as (sender, server):
        await server.close()
        with pytest.raises(Unavailable, match=r"API server at http://127\.0\.0\.1.*--context"):
            await sender.send(REQUEST)
