"""A fake API server on loopback, whose responses each test defines."""

import json
from contextlib import asynccontextmanager

from aiohttp import web

from mcs.adapters.kubernetes.cluster import connect


class FakeServer:
    """A server that passes each request to `answer(request, body)` and records it in `asked`.

    `user` and `cluster` are written to its kubeconfig. If `tls` is an SSL context, it serves HTTPS.
    """

    def __init__(self, folder, answer, *, tls=None, user=None, cluster=None):
        self.folder, self.answer, self.tls = folder, answer, tls
        self.user, self.cluster = user or {"token": "first"}, cluster or {}
        self.asked = []

    @asynccontextmanager
    async def connected(self, **options):
        app = web.Application(client_max_size=2**30)
        app.router.add_route("*", "/{path:.*}", self._handle)
        runner = web.AppRunner(app, access_log=None, shutdown_timeout=0.1)
        await runner.setup()
        site = web.TCPSite(runner, "127.0.0.1", 0, ssl_context=self.tls)
        await site.start()
        self.port = runner.addresses[0][1]
        self.write_kubeconfig()
        cluster = await connect(str(self.kubeconfig), **options)
        try:
            yield cluster
        finally:
            await cluster.close()
            await runner.cleanup()

    @property
    def kubeconfig(self):
        return self.folder / "kubeconfig"

    def write_kubeconfig(self):
        url = f"{'https' if self.tls else 'http'}://127.0.0.1:{self.port}"
        config = {
            "current-context": "c",
            "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
            "clusters": [{"name": "c", "cluster": {"server": url, **self.cluster}}],
            "users": [{"name": "u", "user": self.user}],
        }
        self.kubeconfig.write_text(json.dumps(config))

    async def _handle(self, request):
        body = await request.read()
        self.asked.append((request.method, request.path_qs, dict(request.headers), body))
        return await self.answer(request, body)


def status(code, reason, message, *, headers=None, **details):
    body = {"kind": "Status", "code": code, "reason": reason, "message": message}
    return web.json_response({**body, "details": details}, status=code, headers=headers)


def lease(name):
    return {"metadata": {"name": name, "namespace": "n", "resourceVersion": "7"}, "spec": {}}
