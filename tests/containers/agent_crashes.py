"""Kills an agent at each step in the life of a remote volume.

The steps are only milliseconds apart, so a watch would miss them. An admission webhook therefore
freezes the agent before the API server stores a write. The agent is killed once the write is
stored, so it never sees the result.
"""

import asyncio
import json
import ssl
import threading
from base64 import b64encode
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.containers.volumes import CLAIMS, KEYS, build_claim
from tools.cluster.api import ApiError
from tools.cluster.certificates import Authority
from tools.polling import WaitTimeout, eventually

WEBHOOKS = "/apis/admissionregistration.k8s.io/v1/validatingwebhookconfigurations"
AGENT = "system:serviceaccount:mcs-system:mcs-agent"


def describe_step(request):
    """Return a name for the write in an admission request, such as `hold claim`."""
    item = request["object"] or request["oldObject"]
    operation, labels = request["operation"].lower(), item["metadata"].get("labels", {})
    if item["kind"] != "PersistentVolumeClaim":
        return f"{operation} {'delegate' if item['kind'] == 'Pod' else 'placeholder'}"
    if state := labels.get(KEYS.guest_state_label):
        return f"{operation} {state} guest"
    if item["spec"].get("volumeName"):
        return "bind claim"
    return "hold claim" if KEYS.claim_hold in labels else "release claim"


@asynccontextmanager
async def kill_at_each_step(federation, agent, folder):
    """Kill and restart `agent` when any agent first takes a step. Yield the list of the steps."""
    loop, writes, steps = asyncio.get_running_loop(), asyncio.Queue(), []

    def freeze(plane, request):
        step = describe_step(request)
        if request["userInfo"]["username"] == AGENT and step not in steps:
            steps.append(step)
            with suppress(ProcessLookupError):
                agent.pause()
            loop.call_soon_threadsafe(writes.put_nowait, (plane, request))

    async def restart():
        while True:
            plane, request = await writes.get()
            # The write can still fail with a conflict.
            with suppress(WaitTimeout):
                await eventually(partial(is_stored, plane, request), timeout_s=5)
            agent.kill()
            agent.spawn()

    restarts = asyncio.create_task(restart())
    try:
        async with AsyncExitStack() as stack:
            for plane in federation.planes.values():
                await stack.enter_async_context(intercept_writes(plane, folder, freeze))
            yield steps
    finally:
        restarts.cancel()
        agent.kill()
        await agent.start()


async def is_stored(plane, request):
    """Return whether an object has changed since an admission request for it."""
    scope = f"namespaces/{request['namespace']}/" if request.get("namespace") else ""
    try:
        item = await plane.api.get(
            f"/api/v1/{scope}{request['resource']['resource']}/{request['name']}"
        )
    except ApiError:
        return request["operation"] == "DELETE"
    old = request["oldObject"]
    return not old or item["metadata"]["resourceVersion"] != old["metadata"]["resourceVersion"]


@asynccontextmanager
async def intercept_writes(plane, folder, callback):
    """Call `callback(plane, request)` in a thread before each write of `build_webhook`'s rules."""
    active = threading.Event()

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self):
            review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            request = review.pop("request")
            active.set()
            if not request["dryRun"]:
                callback(plane, request)
            body = json.dumps(review | {"response": {"uid": request["uid"], "allowed": True}})
            self.send_response(200)
            self.send_header("Content-Type", "application/json")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

        def log_message(self, *_):
            pass

    async def is_active():
        await plane.api.create(f"{CLAIMS}?dryRun=All", build_claim("probe"))
        return active.is_set()

    host, authority = plane.machine.host, Authority(folder)
    pair = authority.server("webhook", ["webhook"], [host])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(pair.certificate, pair.key)
    with ThreadingHTTPServer((host, 0), Handler) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        url = f"https://{host}:{server.server_port}/"
        await plane.api.create(WEBHOOKS, build_webhook(url, authority))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            await eventually(is_active)
            yield
        finally:
            await plane.api.delete(f"{WEBHOOKS}/crashes")
            server.shutdown()


def build_webhook(url, authority):
    core = {"apiGroups": [""], "apiVersions": ["v1"]}
    bundle = b64encode(authority.pair.certificate.read_bytes()).decode()
    webhook = {
        "name": "crashes.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "NoneOnDryRun",
        "failurePolicy": "Ignore",
        "clientConfig": {"url": url, "caBundle": bundle},
        "rules": [
            core
            | {"operations": ["*"], "resources": ["persistentvolumeclaims", "persistentvolumes"]},
            core | {"operations": ["CREATE"], "resources": ["pods"]},
        ],
    }
    return {"metadata": {"name": "crashes"}, "webhooks": [webhook]}
