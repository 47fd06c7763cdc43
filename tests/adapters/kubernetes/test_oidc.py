"""Tests for the renewal of ID tokens with `auth-provider: oidc`."""

import base64
import json
import ssl
import time
from contextlib import asynccontextmanager

import aiohttp
import pytest
from aiohttp import web

from mcs.adapters.kubernetes.configuration import open_api_server_client
from mcs.adapters.kubernetes.oidc import renew_oidc_tokens
from mcs.errors import BadSettings
from tools.cluster.certificates import Authority


# The default name encodes differently in standard and URL-safe base64.
def jwt(end_in_s, name="ü?>~"):
    def part(content):
        text = json.dumps(content, ensure_ascii=False).encode()
        return base64.urlsafe_b64encode(text).decode().rstrip("=")

    return f"{part({'alg': 'none'})}.{part({'exp': time.time() + end_in_s, 'name': name})}.x"


class Issuer:
    """A fake OIDC issuer that exchanges its refresh tokens. `settings` is a config that uses it."""

    def __init__(self, folder, host="127.0.0.1"):
        self._host = host
        self._authority = Authority(folder)
        self._pair = self._authority.server("issuer", [host], ["127.0.0.1"])
        self.in_form, self.rotates, self.asked = False, True, []

    @asynccontextmanager
    async def serving(self):
        app = web.Application()
        app.router.add_get("/realm/.well-known/openid-configuration", self._describe)
        app.router.add_post("/token", self._give)
        tls = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        tls.load_cert_chain(self._pair.certificate, self._pair.key)
        runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.1)
        await runner.setup()
        await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=tls).start()
        self.port = runner.addresses[0][1]
        self._url = f"https://{self._host}:{self.port}"
        self.settings = {
            "client-id": "kubectl",
            "client-secret": "s",
            "refresh-token": "r0",
            "idp-issuer-url": f"{self._url}/realm",
            "idp-certificate-authority": str(self._authority.pair.certificate),
        }
        try:
            yield self
        finally:
            await runner.cleanup()

    async def _describe(self, _):
        return web.json_response({"token_endpoint": f"{self._url}/token"})

    async def _give(self, request):
        form = await request.post()
        if self.in_form:
            known = (form.get("client_id"), form.get("client_secret")) == ("kubectl", "s")
        else:
            known = request.headers.get("Authorization") == "Basic a3ViZWN0bDpz"
        if not known or form["refresh_token"] != f"r{len(self.asked)}":
            return web.json_response({"error": "invalid"}, status=401)
        if self.rotates:
            self.asked.append(form["refresh_token"])
        more = {"refresh_token": f"r{len(self.asked)}"} if self.rotates else {}
        return web.json_response({"id_token": jwt(3600), **more})


async def test_a_valid_token_is_not_renewed():
    provider = {"id-token": jwt(600)}
    assert not await renew_oidc_tokens(provider)
    assert provider.keys() == {"id-token"}


@pytest.mark.parametrize("old", [{}, {"id-token": jwt(60)}], ids=["none", "ends soon"])
@pytest.mark.parametrize("in_form", [False, True])
@pytest.mark.parametrize("rotates", [False, True])
async def test_oidc_token_renewal_works_with_header_or_form_credentials_and_token_rotation(
    tmp_path, old, in_form, rotates
):
    issuer = Issuer(tmp_path)
    issuer.in_form, issuer.rotates = in_form, rotates
    async with issuer.serving():
        provider = {**issuer.settings, **old}
        assert await renew_oidc_tokens(provider)
        assert not await renew_oidc_tokens(provider)
        assert provider["refresh-token"] == ("r1" if rotates else "r0")


async def test_no_request_is_sent_to_an_issuer_with_an_untrusted_certificate(tmp_path):
    async with Issuer(tmp_path).serving() as issuer:
        del issuer.settings["idp-certificate-authority"]
        with pytest.raises(aiohttp.ClientConnectorCertificateError):
            await renew_oidc_tokens(issuer.settings)
        data = base64.b64encode((tmp_path / "ca.crt").read_bytes()).decode()
        assert await renew_oidc_tokens({**issuer.settings, "idp-certificate-authority-data": data})


@pytest.mark.parametrize(
    ("change", "words"),
    [
        ({"refresh-token": "stolen"}, "refused to renew the token .*; log in again"),
        ({"refresh-token": None}, "no valid id-token, and lacks the refresh-token"),
        ({"id-token": "odd"}, "not a JSON Web Token"),
        ({"id-token": "a.b.c"}, "not a JSON Web Token"),
    ],
)
async def test_each_renewal_failure_has_a_specific_error_message(tmp_path, change, words):
    async with Issuer(tmp_path).serving() as issuer:
        provider = {**issuer.settings, **change}
        provider = {name: value for name, value in provider.items() if value is not None}
        with pytest.raises(BadSettings, match=words):
            await renew_oidc_tokens(provider)


async def test_renewed_tokens_are_saved_to_the_kubeconfig(tmp_path):
    file = tmp_path / "kubeconfig"
    async with Issuer(tmp_path).serving() as issuer:
        user = {"auth-provider": {"name": "oidc", "config": issuer.settings}}
        content = {
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": {"server": "http://127.0.0.1:1"}}],
            "users": [{"name": "u", "user": user}],
        }
        file.write_text(json.dumps(content))
        headers = []
        # The second iteration uses the tokens that the first one saved.
        for _ in range(2):
            async with await open_api_server_client(str(file), None) as client:
                headers.append(dict(await client.get_auth_headers())["Authorization"])

    assert headers[0].startswith("Bearer ey")
    assert headers[0] == headers[1]
    assert issuer.asked == ["r0"]
