"""Tests for authentication and authorization of the kubelet API of virtual nodes."""

import pytest

from mcs.agent.virtual_nodes.kubelet_authorization import (
    CACHE_TTL_S,
    KubeletAuthorizer,
    SubjectAccessReview,
    TokenReview,
    _AccessStatus,
    _TokenStatus,
)
from mcs.errors import LeadershipLost, Unreachable
from mcs.kubernetes.kinds import UserInfo
from mcs.ports import HttpRequest
from mcs.testing.virtual_time import VirtualClock

APISERVER = {"subject": ((("organizationName", "masters"),), (("commonName", "apiserver"),))}
TOKEN = HttpRequest("GET", "/metrics/resource", (("authorization", "Bearer t1"),))
LOGS = HttpRequest("GET", "/containerLogs/ns/web/main")


class ApiServer:
    """A fake API server that maps token t1 to `prometheus` and permits only `allowed`."""

    def __init__(self, *allowed):
        self.allowed = set(allowed)
        self.asked = []

    async def create(self, kind, manifest):
        spec = manifest["spec"]
        self.asked.append(spec)
        if kind.name == "TokenReview":
            known = spec["token"] == "t1"
            user = UserInfo(username="prometheus", groups=("monitoring",))
            return TokenReview(status=_TokenStatus(authenticated=known, user=user))
        wanted = spec["resourceAttributes"]
        allowed = (spec["user"], wanted["verb"], wanted["subresource"]) in self.allowed
        return SubjectAccessReview(status=_AccessStatus(allowed=allowed))


def authorization(server):
    return KubeletAuthorizer(server, VirtualClock())


async def test_the_api_server_authenticates_with_a_client_certificate():
    server = ApiServer(("apiserver", "get", "proxy"))

    assert await authorization(server).find_denial("mcs-c2", LOGS, APISERVER) is None
    assert server.asked[0]["groups"] == ["masters", "system:authenticated"]
    assert server.asked[0]["resourceAttributes"]["name"] == "mcs-c2"


async def test_kubelet_api_clients_other_than_the_api_server_authenticate_with_a_bearer_token():
    server = ApiServer(("prometheus", "get", "metrics"))
    rights = authorization(server)

    assert await rights.find_denial("mcs-c2", TOKEN, None) is None
    refusal = await rights.find_denial(
        "mcs-c2", HttpRequest("GET", "/exec/a/b/c", TOKEN.headers), None
    )
    assert refusal == (
        403,
        "Forbidden (user=prometheus, verb=get, resource=nodes, subresource(s)=[proxy])",
    )


async def test_a_request_without_valid_credentials_is_unauthorized():
    rights = authorization(ApiServer())

    for headers in ((), (("authorization", "Bearer wrong"),), (("authorization", "Basic t1"),)):
        request = HttpRequest("GET", "/metrics/resource", headers)
        assert await rights.find_denial("mcs-c2", request, None) == (401, "Unauthorized")


async def test_token_and_access_review_results_are_cached_for_a_limited_time():
    import asyncio

    server = ApiServer(("prometheus", "get", "metrics"))
    rights = authorization(server)
    for _ in range(3):
        await rights.find_denial("mcs-c2", TOKEN, None)
    assert len(server.asked) == 2

    server.allowed.clear()
    await asyncio.sleep(CACHE_TTL_S)
    assert (await rights.find_denial("mcs-c2", TOKEN, None))[0] == 403


@pytest.mark.parametrize("error", [Unreachable("connection refused"), LeadershipLost("expired")])
async def test_kubelet_api_requests_are_denied_if_the_token_or_access_review_fails(error):
    class Silent:
        async def create(self, *_):
            raise error

    assert (await authorization(Silent()).find_denial("mcs-c2", LOGS, APISERVER))[0] == 500
