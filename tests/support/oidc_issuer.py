"""A fake OIDC issuer and its tokens."""

import base64
import json
import ssl
import time
from contextlib import asynccontextmanager

from aiohttp import web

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
