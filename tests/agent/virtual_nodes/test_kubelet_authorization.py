"""Who may use a virtual node's port is what the API server says."""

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
    """Knows token t1 of user ``prometheus``, and allows what ``allowed`` names."""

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


async def test_the_api_server_comes_with_a_certificate():
    server = ApiServer(("apiserver", "get", "proxy"))

    assert await authorization(server).find_denial("mcs-c2", LOGS, APISERVER) is None
    assert server.asked[0]["groups"] == ["masters", "system:authenticated"]
    assert server.asked[0]["resourceAttributes"]["name"] == "mcs-c2"


async def test_others_come_with_a_token():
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


async def test_who_shows_nothing_gets_nothing():
    rights = authorization(ApiServer())

    for headers in ((), (("authorization", "Bearer wrong"),), (("authorization", "Basic t1"),)):
        request = HttpRequest("GET", "/metrics/resource", headers)
        assert await rights.find_denial("mcs-c2", request, None) == (401, "Unauthorized")


async def test_answers_are_remembered_for_a_while():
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
async def test_nothing_is_allowed_while_the_api_server_is_not_asked(error):
    class Silent:
        async def create(self, *_):
            raise error

    assert (await authorization(Silent()).find_denial("mcs-c2", LOGS, APISERVER))[0] == 500
