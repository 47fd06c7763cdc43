"""Tests for API servers that are reachable only through an HTTP or SOCKS5 proxy."""

import ssl

import pytest
from aiohttp import web

from mcs.adapters.kubernetes.oidc import renew_oidc_tokens
from mcs.adapters.kubernetes.proxies import find_network_proxy
from mcs.errors import BadSettings, Unreachable
from mcs.kubernetes.kinds import LEASES
from mcs.ports import HttpRequest
from tests.adapters.kubernetes.api_servers import FakeServer, lease
from tests.proxy import Proxy
from tests.support.oidc_issuer import Issuer
from tools.cluster.certificates import Authority

VARIABLES = ("HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "ALL_PROXY")


@pytest.fixture(autouse=True)
def unset(monkeypatch):
    for name in VARIABLES:
        monkeypatch.delenv(name, raising=False)
        monkeypatch.delenv(name.lower(), raising=False)


async def answer(request, body):
    if "Upgrade" not in request.headers:
        return web.json_response(lease("a"))
    socket = web.WebSocketResponse(protocols=["forward"])
    await socket.prepare(request)
    await socket.close()
    return socket


def create_tls_setup(folder):
    """Return a server TLS context for `api.example`, and the matching kubeconfig cluster."""
    pair = Authority(folder).server("server", ["api.example", "localhost"], ["127.0.0.1"])
    tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    tls.load_cert_chain(pair.certificate, pair.key)
    return tls, {"certificate-authority": "ca.crt", "server": "https://api.example:6443/path"}


async def send_each_request_kind(cluster):
    """Send each kind of request: a pooled one, a watch, a dedicated connection and a WebSocket."""
    assert (await cluster.get(LEASES, "a", namespace="n")).metadata.name == "a"
    async with cluster.watch(LEASES, since="1"):
        pass
    exchange = await cluster.exchange(HttpRequest("GET", "/healthz"))
    assert exchange.response.status == 200
    await exchange.close()
    async with cluster.open_websocket("/forward", "forward") as socket:
        assert socket.protocol == "forward"


@pytest.mark.parametrize("scheme", ["http", "https", "socks5", "socks5h"])
@pytest.mark.parametrize("login", ["", "u:s%3Ap%40%3As@"])
@pytest.mark.parametrize("origin", ["kubeconfig", "HTTPS_PROXY", "https_proxy"])
async def test_every_request_uses_the_same_http_proxy_as_kubectl(
    tmp_path, monkeypatch, scheme, login, origin
):
    tls, cluster = create_tls_setup(tmp_path)
    server = FakeServer(tmp_path, answer, tls=tls, cluster=cluster)
    proxy = Proxy(login=bool(login))
    async with (
        proxy.socks() if "socks" in scheme else proxy.http(tls if scheme == "https" else None)
    ):
        url = f"{scheme}://{login}127.0.0.1:{proxy.port}"
        if origin == "kubeconfig":
            server.cluster["proxy-url"] = url
            monkeypatch.setenv("HTTPS_PROXY", "http://127.0.0.1:1")
            # NO_PROXY applies only to a proxy from the environment.
            monkeypatch.setenv("NO_PROXY", "*")
        else:
            monkeypatch.setenv(origin, url)
        async with server.connected() as cluster:
            proxy.target = server.port
            await send_each_request_kind(cluster)

    # Only the proxy can resolve this name.
    assert {*proxy.asked} == {"api.example:6443"}
    assert {path.partition("?")[0] for _, path, _, _ in server.asked} == {
        "/path/healthz",
        "/path/forward",
        "/path/apis/coordination.k8s.io/v1/leases",
        "/path/apis/coordination.k8s.io/v1/namespaces/n/leases/a",
    }


async def test_tls_server_name_is_honored_behind_a_proxy(tmp_path):
    tls, cluster = create_tls_setup(tmp_path)
    cluster |= {"server": "https://bastion:1", "tls-server-name": "api.example"}
    async with Proxy().socks() as proxy:
        cluster["proxy-url"] = f"socks5://127.0.0.1:{proxy.port}"
        server = FakeServer(tmp_path, answer, tls=tls, cluster=cluster)
        async with server.connected() as cluster:
            proxy.target = server.port
            await send_each_request_kind(cluster)


async def test_a_proxy_error_names_the_proxy_without_its_password(tmp_path, monkeypatch):
    tls, cluster = create_tls_setup(tmp_path)
    server = FakeServer(tmp_path, answer, tls=tls, cluster=cluster)
    async with Proxy(1, login=True).http() as proxy:
        for port, words in ((1, "Couldn't connect"), (proxy.port, "407")):
            monkeypatch.setenv("HTTPS_PROXY", f"http://u:hidden@127.0.0.1:{port}")
            async with server.connected() as cluster:
                named = rf"the proxy http://127\.0\.0\.1:{port} \(HTTPS_PROXY\) .*{words}"
                with pytest.raises(Unreachable, match=named) as caught:
                    await cluster.version()
                assert "hidden" not in str(caught.value)


async def test_an_oidc_issuer_is_reached_through_a_proxy(tmp_path, monkeypatch):
    async with Issuer(tmp_path, "issuer.example").serving() as issuer, Proxy().http() as proxy:
        proxy.target = issuer.port
        monkeypatch.setenv("HTTPS_PROXY", f"127.0.0.1:{proxy.port}")
        assert await renew_oidc_tokens(issuer.settings)

    assert proxy.asked == [f"issuer.example:{issuer.port}"] * 2


@pytest.mark.parametrize(
    ("exceptions", "host", "direct"),
    [
        ("", "api.example", False),
        ("*", "api.example", True),
        ("example", "api.example", True),
        ("EXAMPLE, other", "api.example:6443", True),
        (".example", "api.example", True),
        ("*.example", "api.example", True),
        (".api.example", "api.example", False),
        ("*.api.example", "api.example", False),
        ("pi.example", "api.example", False),
        ("example:443", "api.example", True),
        ("example:6443", "api.example", False),
        ("10.0.0.0/8", "10.1.2.3:6443", True),
        ("10.0.0.0/8", "11.1.2.3", False),
        ("10.0.0.0/40,10.1.2.3", "10.1.2.3", True),
        ("10.1.2.3:6443", "10.1.2.3", False),
        ("10.1", "10.1.2.3", False),
        ("fd00::/8", "[fd00::1]:6443", True),
        ("fd00::1", "[fd00::1]:6443", True),
        ("[fd00::1]:443", "[fd00::1]:443", True),
        ("[fd00::1]:443", "[fd00::1]:6443", False),
        ("", "localhost:6443", True),
        ("", "127.0.0.2:6443", True),
        ("", "[::1]:6443", True),
    ],
)
def test_the_no_proxy_variable_is_interpreted_as_in_go(monkeypatch, exceptions, host, direct):
    monkeypatch.setenv("HTTPS_PROXY", "proxy:3128")
    monkeypatch.setenv("no_proxy", exceptions)
    found = find_network_proxy(f"https://{host}")

    assert (found is None) is direct
    assert found is None or found.url == "http://proxy:3128"
    assert find_network_proxy(f"http://{host}") is None


@pytest.mark.parametrize("url", ["ftp://proxy", "socks5://", "http://proxy:port"])
def test_an_invalid_proxy_url_is_rejected(url):
    with pytest.raises(BadSettings, match=r"\(proxy-url of the kubeconfig\) is not a supported"):
        find_network_proxy("https://api", url)
