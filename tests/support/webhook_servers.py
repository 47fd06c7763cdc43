"""A running webhook server, its certificates, and a client for it."""

import contextlib
import ssl
import time

import aiohttp

from mcs.adapters.http.webhook_certificates import CertificateAuthority
from mcs.adapters.http.webhook_server import WebhookServer
from mcs.kubernetes.kinds import CA, CERTIFICATE, KEY


def material(hosts=("127.0.0.1", "localhost")):
    return CertificateAuthority(hosts).renew_if_due({}, time.time())


def trusting(data):
    return ssl.create_default_context(cadata=data[CA].decode())


@contextlib.asynccontextmanager
async def serving(data, answer=lambda body: (200, body), paths=("/mutate",), **options):
    async def answered(body):
        return answer(body)

    async def is_registered(path):
        return path in paths

    options = {"port": 0, **options}
    async with WebhookServer(
        dict.fromkeys(["/mutate", "/queries"], answered), is_registered, **options
    ) as server:
        await server.serve_with_certificate(data[CERTIFICATE], data[KEY])
        yield server, f"https://127.0.0.1:{server.url_port}"


async def post(url, body, tls):
    async with (
        aiohttp.ClientSession() as session,
        session.post(url, data=body, ssl=tls) as answer,
    ):
        return answer.status, await answer.read()
