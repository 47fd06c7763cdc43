"""The process that runs the webhooks and controllers of an imitated platform for one cluster."""

import argparse
import asyncio
import base64
import contextlib
import copy
import functools
import json
import logging
import ssl
import threading
import time
from pathlib import Path

import urllib3
from aiohttp import web

from tools.cluster.api import Api, ApiError, Object
from tools.cluster.certificates import CertificateFiles
from tools.cluster.platforms.aks import OPT_OUT
from tools.cluster.platforms.catalog import PLATFORMS
from tools.cluster.platforms.rules import (
    AdmissionRule,
    ControllerRule,
    ImitatedCluster,
    Imitation,
    Refusal,
)

# The API server calls webhook configurations in the order of their names.
_CONFIGURATION = "0-platform"
# Each new watch starts with all objects, so a failed reconciliation is retried after this time.
_WATCH_S = 25
_API_ERRORS = (ApiError, urllib3.exceptions.HTTPError)
_log = logging.getLogger(__name__)


async def _review(cluster: ImitatedCluster, rule: AdmissionRule, http: web.Request) -> web.Response:
    review = await http.json()
    request = review.pop("request")
    before = copy.deepcopy(request["object"])
    response = {"uid": request["uid"], "allowed": True}
    try:
        await rule.admit(cluster, request)
    except Refusal as refusal:
        sender, name = request["userInfo"]["username"], request.get("name")
        _log.warning("refused a request of %s for %s: %s", sender, name, refusal)
        response |= {"allowed": False, "status": {"code": 403, "message": str(refusal)}}
    else:
        patch = [
            {"op": "add", "path": f"/{key}", "value": value}
            for key, value in request["object"].items()
            if value != before.get(key)
        ]
        encoded = base64.b64encode(json.dumps(patch).encode()).decode()
        response |= {"patchType": "JSONPatch", "patch": encoded}
    return web.json_response(review | {"response": response})


def _get_name(rule: AdmissionRule) -> str:
    return rule.admit.__name__.strip("_").replace("_", "-")


def _build_configuration(imitation: Imitation, url: str, authority: Path) -> Object:
    bundle = base64.b64encode(authority.read_bytes()).decode()
    any_api = {"apiGroups": ["*"], "apiVersions": ["v1"]}
    webhooks = [
        {
            "name": f"{_get_name(rule)}.platform.test",
            "clientConfig": {"url": f"{url}/{_get_name(rule)}", "caBundle": bundle},
            "rules": [{**any_api, "operations": rule.operations, "resources": rule.resources}],
            "matchConditions": [{"name": "applies", "expression": rule.condition}],
            "reinvocationPolicy": "IfNeeded" if rule.reinvoked else "Never",
            "sideEffects": "None",
            "timeoutSeconds": 30,
            "admissionReviewVersions": ["v1"],
        }
        for rule in imitation.admission
    ]
    return {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "MutatingWebhookConfiguration",
        "metadata": {"name": _CONFIGURATION, "labels": OPT_OUT},
        "webhooks": webhooks,
    }


async def _reconcile(cluster: ImitatedCluster, rule: ControllerRule, item: Object) -> None:
    try:
        await rule.reconcile(cluster, item)
    except _API_ERRORS as error:
        _log.warning("cannot reconcile %s in %s: %s", item["metadata"]["name"], rule.path, error)


def _watch(cluster: ImitatedCluster, rule: ControllerRule, loop: asyncio.AbstractEventLoop) -> None:
    """Run a controller forever. The function blocks, and survives outages of the API server."""
    path = f"{rule.path}?watch=true&resourceVersion=0&timeoutSeconds={_WATCH_S}"
    while True:
        with contextlib.suppress(*_API_ERRORS, json.JSONDecodeError):
            for event in cluster.api.lines(path):
                if event["type"] in {"ADDED", "MODIFIED"}:
                    work = _reconcile(cluster, rule, event["object"])
                    asyncio.run_coroutine_threadsafe(work, loop).result()
        time.sleep(0.2)


async def _report_health(_: web.Request) -> web.Response:
    return web.Response()


async def _run(imitation: Imitation, cluster: ImitatedCluster, port: int) -> None:
    folder, url = cluster.folder, f"https://{cluster.address}:{port}"
    for start in imitation.servers:
        await start(cluster)
    for controller in imitation.controllers:
        arguments = (cluster, controller, asyncio.get_running_loop())
        threading.Thread(target=_watch, args=arguments, daemon=True).start()
    await cluster.api.apply(
        [*imitation.objects, _build_configuration(imitation, url, folder / "ca.crt")]
    )
    app = web.Application(client_max_size=16 << 20)
    app.router.add_get("/healthz", _report_health)
    for rule in imitation.admission:
        app.router.add_post(f"/{_get_name(rule)}", functools.partial(_review, cluster, rule))
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(folder / "server.crt", folder / "server.key")
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, cluster.address, port, ssl_context=tls).start()
    await asyncio.Event().wait()


def main() -> None:
    """Run the platform that the command line names until the process is killed."""
    parser = argparse.ArgumentParser(description=__doc__)
    for option in ("platform", "folder", "api-server", "address", "port", "index", "cidrs"):
        parser.add_argument(f"--{option}", required=True)
    options = parser.parse_args()
    folder = Path(options.folder)
    administrator = CertificateFiles(certificate=folder / "admin.crt", key=folder / "admin.key")
    cluster = ImitatedCluster(
        api=Api(options.api_server, folder / "ca.crt", administrator),
        folder=folder,
        index=int(options.index),
        address=options.address,
        cidrs=tuple(options.cidrs.split(",")),
    )
    asyncio.run(_run(PLATFORMS[options.platform], cluster, int(options.port)))


if __name__ == "__main__":
    main()
