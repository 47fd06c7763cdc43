"""The webhooks and policies of mcs on a real API server whose admission adds to every object."""

import asyncio
import base64
import contextlib
import copy
import json
import re
import ssl
from unittest.mock import AsyncMock

import pytest

from mcs.adapters.http.webhook_certificates import CertificateAuthority
from mcs.adapters.http.webhook_server import WebhookServer
from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.process.clock import SystemClock
from mcs.admission.policies import ADMISSION_API, build_resource_rule
from mcs.admission.review_response import encode_review_response
from mcs.app.webhook import WebhookSettings, start_webhook
from mcs.deployment.manifests import build_agent_objects
from mcs.deployment.workloads import DeploymentSettings, build_app_labels
from mcs.kubernetes.objects.tenancy import (
    NamespaceTemplate,
    build_namespace_manifest,
    build_template_objects,
)
from mcs.names import OPEN_NAMESPACE
from mcs.networking.stand_ins import StandInRoute, build_stand_in_manifest
from mcs.settings import AgentSettings
from tests.control_planes.served_webhook import ELECTED, KEYS, dry, is_proxy, pod, pods
from tests.control_planes.tenancy_policies import NAMESPACES, build_policy
from tests.support.platform_additions import add_to_object
from tests.support.webhook_servers import post
from tools.cluster.api import ApiError
from tools.cluster.controlplane import ControlPlane
from tools.polling import eventually
from tools.process.free_ports import reserve_port

pytestmark = [pytest.mark.kubernetes, pytest.mark.soak]

STAND_INS = pods("mcs-system-stand-ins") + "?dryRun=All"
ADMISSION = f"/apis/{ADMISSION_API}"


@pytest.fixture(scope="module")
def plane():
    made = ControlPlane("additions")
    settings = DeploymentSettings(image="mcs", namespace="mcs-system", nats="tls://nats.invalid")
    objects = build_agent_objects(settings, cluster="c1", relay=True)
    skipped = ("Deployment", "MutatingWebhookConfiguration")

    async def start():
        await made.start()
        await made.apply([each for each in objects if each["kind"] not in skipped])
        await made.apply(build_policy({"c2": {"namespaces": {"patterns": ["guest-*"]}}}))
        relay = build_stand_in()
        relay["metadata"] = {"name": "relay", "labels": build_app_labels("mcs-relay")}
        relay["spec"]["serviceAccountName"] = "mcs-relay"
        relay["spec"]["containers"][0]["name"] = "relay"
        await made.api.create(pods("mcs-system"), add_to_object("Pod", relay))
        agent = await made.api_for("mcs-system/mcs-agent")
        other_image = build_stand_in()
        other_image["spec"]["containers"][0]["image"] = "other"
        await wait_refused(agent, STAND_INS, other_image, "only with the image")
        unlisted = build_namespace_manifest("other", "c2", NamespaceTemplate())
        await wait_refused(agent, f"{NAMESPACES}?dryRun=All", unlisted, "match a pattern")

    try:
        asyncio.run(start())
        yield made
    finally:
        made.close()


@pytest.fixture
def port():
    lease = reserve_port()
    yield lease.port
    lease.release()


async def wait_refused(client, path, manifest, text):
    """Wait until a new policy takes effect."""

    async def attempt():
        [result] = await asyncio.gather(client.create(path, manifest), return_exceptions=True)
        return str(result)

    await eventually(attempt, accept=lambda result: text in result, timeout_s=90)


def build_stand_in():
    route = StandInRoute(target="c2", namespace="default", name="a")
    options = {"image": "mcs", "mcs_namespace": "mcs-system", "namespace_uid": "u"}
    return build_stand_in_manifest("a", "u", route, KEYS, **options)


async def _add(body):
    request = json.loads(body)["request"]
    item = add_to_object(request["kind"]["kind"], request["object"])
    patch = [{"op": "add", "path": f"/{key}", "value": item[key]} for key in ("metadata", "spec")]
    return 200, encode_review_response(request["uid"], patch=patch)


@contextlib.asynccontextmanager
async def run_platform(plane):
    """Run the platform's webhook, and yield a client with the token of the agent."""
    tls = CertificateAuthority(["127.0.0.1"]).renew_if_due({}, SystemClock().now())
    async with WebhookServer({"/add": _add}, AsyncMock(), host="127.0.0.1", port=0) as server:
        await server.serve_with_certificate(tls["tls.crt"], tls["tls.key"])
        hook = {
            "name": "add-ons.example.com",
            "clientConfig": {
                "url": f"https://127.0.0.1:{server.url_port}/add",
                "caBundle": base64.b64encode(tls["ca.crt"]).decode(),
            },
            "rules": [
                build_resource_rule(["CREATE"], ["pods", "namespaces", "resourcequotas"], scope="*")
            ],
            "sideEffects": "None",
            "admissionReviewVersions": ["v1"],
        }
        path = f"{ADMISSION}/mutatingwebhookconfigurations"
        await plane.api.create(path, {"metadata": {"name": "add-ons"}, "webhooks": [hook]})
        try:
            yield await plane.api_for("mcs-system/mcs-agent")
        finally:
            await plane.api.delete(f"{path}/add-ons")


async def create_with_additions(client, path, manifest):
    """Repeat a dry run until the platform's webhook and the policies' parameters take effect."""
    return await eventually(
        lambda: client.create(path, manifest),
        accept=lambda made: "example.com/team" in made["metadata"]["labels"],
        ignoring=(ApiError,),
        timeout_s=90,
    )


def list_forbidden_stand_ins(admitted):
    """Yield stand-ins that each contain one field that only admission may add."""
    spec = admitted["spec"]
    [main] = build_stand_in()["spec"]["containers"]
    added = spec["containers"][0]["env"][-1]
    for part, change in (
        ("spec", {"volumes": spec["volumes"]}),
        ("spec", {"initContainers": [main | {"name": "own", "restartPolicy": "Always"}]}),
        ("spec", {"containers": [main, main | {"name": "sidecar", "command": ["sh"]}]}),
        ("spec", {"hostAliases": [{"ip": "127.0.0.1", "hostnames": ["vault"]}]}),
        ("main", {"name": "other"}),
        ("main", {"image": "other.example/mcs"}),
        ("main", {"command": ["sh"]}),
        ("main", {"env": [added]}),
        ("main", {"env": [added, added]}),
        ("main", {"env": [added | {"name": 'A"<B'}]}),
        ("main", {"env": [{"name": "POD_UID", "value": f"$({added['name']})"}]}),
        ("main", {"volumeMounts": [{"name": "company-ca", "mountPath": "/usr"}]}),
        ("main", {"livenessProbe": {"exec": {"command": ["sh"]}}}),
        ("labels", {"sidecar.istio.io/inject": "true"}),
        ("annotations", {"sidecar.istio.io/proxyImage": "shell"}),
    ):
        manifest = build_stand_in()
        parts = manifest | manifest["metadata"] | {"main": manifest["spec"]["containers"][0]}
        parts[part].update(change)
        yield manifest


async def test_admission_may_add_to_a_stand_in_what_the_agent_may_not_send(plane):
    async with run_platform(plane) as agent:
        admitted = await create_with_additions(agent, STAND_INS, build_stand_in())

        main, sidecar = admitted["spec"]["containers"]
        assert (main["image"], sidecar["name"]) == ("mirror.example/mcs", "sidecar")
        [honest] = admitted["metadata"]["managedFields"]
        others = [honest | {"manager": f"m{number}"} for number in range(12)]
        for manifest in list_forbidden_stand_ins(admitted):
            for entries in None, [{}], [honest], others, [honest | {"apiVersion": "v0"}]:
                manifest["metadata"]["managedFields"] = entries
                with pytest.raises(ApiError, match="the agent of mcs may create"):
                    await agent.create(STAND_INS, manifest)


async def test_admission_may_add_to_a_created_namespace_what_the_agent_may_not_send(plane):
    manifest = build_namespace_manifest("guest-1", "c2", NamespaceTemplate())
    [(_, quota)] = build_template_objects("c2", NamespaceTemplate(), "")
    quotas = f"{NAMESPACES}/guest-1/resourcequotas?dryRun=All"
    async with run_platform(plane) as agent:
        admitted = await create_with_additions(agent, f"{NAMESPACES}?dryRun=All", manifest)

        for field in "labels", "annotations", "finalizers":
            sent = copy.deepcopy(manifest)
            sent["metadata"][field] = admitted["metadata"][field]
            with pytest.raises(ApiError, match="Namespace only as the template"):
                await agent.create(NAMESPACES, sent)
        await agent.create(NAMESPACES, manifest)
        admitted = await create_with_additions(agent, quotas, quota)
        with pytest.raises(ApiError, match="ResourceQuota only as the template"):
            await agent.create(quotas, quota | {"spec": admitted["spec"]})


@pytest.mark.parametrize("name", ["pods", "stand-in-image", "templates"])
async def test_the_policies_that_accept_additions_pass_the_type_checker(plane, name):
    path = f"{ADMISSION}/validatingadmissionpolicies/mcs-agent-{name}"

    policy = await plane.api.wait(path, lambda item: "typeChecking" in item.get("status", {}))

    assert not policy["status"]["typeChecking"]


@contextlib.asynccontextmanager
async def run_webhooks(plane, port):
    """Serve the agent's webhooks with a log budget that suffices for one pod."""
    settings = WebhookSettings(url=f"https://127.0.0.1:{port}", port=port, log_budget=1000)
    async with contextlib.AsyncExitStack() as stack:
        cluster = await connect(str(plane.kubeconfig))
        stack.push_async_callback(cluster.close)
        started = await start_webhook(
            *(stack, cluster, AgentSettings(cluster="c1"), settings),
            check_availability=AsyncMock(return_value=""),
            labels=AsyncMock(return_value={}),
        )
        await started.webhook.reconcile()
        yield


async def test_the_url_in_an_error_opens_no_other_webhook_and_uses_up_no_log_budget(plane, port):
    await plane.api.merge(f"{NAMESPACES}/default", {"metadata": {"labels": OPEN_NAMESPACE}})
    pinned = pod("a-", annotations=ELECTED | {KEYS.clustername_annotation: "c2"}, generate=True)
    async with run_webhooks(plane, port):
        await eventually(
            lambda: dry(plane, pinned, "default"), accept=is_proxy, ignoring=(ApiError,)
        )
    with pytest.raises(ApiError, match="failed calling webhook") as caught:
        await dry(plane, pinned, "default")
    [token] = set(re.findall("[0-9a-f]{32}", str(caught.value)))
    secret = await plane.api.get(f"{NAMESPACES}/mcs-system/secrets/mcs-webhook")
    tls = ssl.create_default_context(cadata=base64.b64decode(secret["data"]["ca.crt"]).decode())
    request = {"uid": "r", "namespace": "default", "operation": "CREATE", "object": pinned}

    async def call(path):
        url = f"https://127.0.0.1:{port}/{path}/{token}"
        return (await post(url, json.dumps({"request": request}).encode(), tls))[0]

    async with run_webhooks(plane, port):
        others = "evict", "queries", "children", "elect-all", "elect-jobs", "workloads", "hints"
        assert set(await asyncio.gather(*map(call, others))) == {404}
        assert await call("mutate") == 200

        assert is_proxy(await plane.api.create(pods("default"), pinned))
        with pytest.raises(ApiError, match="event log budget"):
            await plane.api.create(pods("default"), pinned)
