"""A real API server that calls the webhook of mcs, and admission policies: without agents."""

import asyncio
import json
import threading

import pytest

from mcs.adapters.http.webhook_certificates import CertificateAuthority
from mcs.adapters.http.webhook_server import WebhookServer
from mcs.adapters.kubernetes.cluster import connect
from mcs.adapters.process.clock import SystemClock
from mcs.admission.change_policy import CHANGES_POLICY, build_unsupported_changes_policy
from mcs.admission.hints import review_annotation_mistakes
from mcs.admission.pod_review import review_pod
from mcs.admission.policies import (
    PROXIES_POLICY,
    build_policy_binding,
    build_proxy_namespace_policy,
)
from mcs.admission.registration import HINTS_PATH, PODS_PATH, WebhookUrl
from mcs.agent.webhook.certificates import CertificateSecret
from mcs.agent.webhook.registration import WebhookRegistration
from mcs.agent.webhook.webhook import WebhookController
from mcs.kubernetes.pods.tolerations import PROXY_TOLERATIONS
from mcs.names import Keys
from tools.cluster.api import ApiError
from tools.cluster.controlplane import ControlPlane
from tools.polling import eventually

KEYS = Keys()
ELECTED = {KEYS.elect_annotation: ""}


class Serving:
    """A running webhook server with its own thread, because each test has its own event loop."""

    def __init__(self, plane, *, home="", labels=None):
        self.plane = plane
        self.home, self.labels = home, labels or {}
        # This is the reason why the scheduler cannot place new pods, if there is one.
        self.away = ""
        # These are the pod names in the requests that the webhook received.
        self.asked = []
        self.loop = asyncio.new_event_loop()
        self.thread = threading.Thread(target=self.loop.run_forever, daemon=True)
        self.thread.start()
        self.port = 0
        self.server = self.cluster = self.webhook = None

    def call(self, coroutine):
        return asyncio.run_coroutine_threadsafe(coroutine, self.loop).result(30)

    async def answer(self, body):
        pod = json.loads(body)["request"]["object"]["metadata"]
        self.asked.append(pod.get("name") or pod.get("generateName"))
        return review_pod(body, KEYS, home=self.home, labels=self.labels, away=self.away)

    async def hint(self, body):
        self.asked.append("hint")
        return review_annotation_mistakes(body, KEYS)

    async def is_registered(self, path):
        return await self.registration.is_registered(path)

    async def start(self):
        self.cluster = self.cluster or await connect(str(self.plane.kubeconfig))
        self.server = WebhookServer(
            {PODS_PATH: self.answer, HINTS_PATH: self.hint},
            self.is_registered,
            host="127.0.0.1",
            port=self.port,
        )
        await self.server.__aenter__()
        issuer = CertificateAuthority(["127.0.0.1"])
        clock = SystemClock()
        source = CertificateSecret(
            self.cluster, clock, issuer, namespace="mcs-system", name="mcs-webhook"
        )
        # The webhook's URL must be known before it is registered.
        if not self.port:
            material = await source.load_or_renew()
            await self.server.serve_with_certificate(material.certificate, material.key)
            self.port = self.server.url_port
        self.registration = WebhookRegistration(
            self.cluster,
            KEYS,
            clock,
            at=WebhookUrl(f"https://127.0.0.1:{self.port}"),
            home=self.home,
        )
        self.webhook = WebhookController(self.server, source, self.registration, clock)
        await self.webhook.reconcile()

    async def stop(self):
        await self.server.__aexit__(None, None, None)

    def close(self):
        self.call(self.stop())
        self.call(self.cluster.close())
        self.loop.call_soon_threadsafe(self.loop.stop)
        self.thread.join()
        self.loop.close()


def namespace(name, **labels):
    return {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": name, "labels": labels},
    }


SETUP = [
    namespace("mcs-system"),
    namespace("elected", **{"multicluster-scheduler": "enabled"}),
    namespace("limited", **{"multicluster-scheduler": "enabled"}),
    {
        "apiVersion": "v1",
        "kind": "LimitRange",
        "metadata": {"name": "defaults", "namespace": "limited"},
        "spec": {"limits": [{"type": "Container", "defaultRequest": {"cpu": "123m"}}]},
    },
    build_proxy_namespace_policy(),
    build_policy_binding(PROXIES_POLICY),
    build_unsupported_changes_policy(KEYS),
    build_policy_binding(CHANGES_POLICY),
]


async def prepare(plane):
    await plane.start()
    await plane.add_nodes(1)
    await plane.apply(SETUP)
    for name in ("elected", "limited"):
        await plane.api.wait(f"/api/v1/namespaces/{name}/serviceaccounts/default", lambda _: True)


@pytest.fixture(scope="module")
def plane():
    made = ControlPlane("webhook")
    try:
        asyncio.run(prepare(made))
        yield made
    finally:
        made.close()


@pytest.fixture(scope="module")
def webhook(plane):
    serving = Serving(plane)
    try:
        serving.call(serving.start())
        asyncio.run(wait_admitted(plane, is_proxy))
        # The webhook is not called for the namespace `default`, so only the policy can refuse this.
        asyncio.run(wait_refused(plane, forged("probe"), "default"))
        yield serving
    finally:
        serving.close()


def pods(namespace):
    return f"/api/v1/namespaces/{namespace}/pods"


def pod(name, *, annotations=(), generate=False, **spec):
    return {
        "metadata": {
            "generateName" if generate else "name": name,
            "annotations": dict(annotations),
        },
        "spec": {"containers": [{"name": "main", "image": "none"}], **spec},
    }


def is_proxy(made):
    return made["spec"]["schedulerName"] == "mcs"


def forged(name):
    """Return a pod with all marks of a proxy."""
    return pod(name, annotations=ELECTED, schedulerName="mcs", tolerations=[*PROXY_TOLERATIONS])


async def dry(plane, body, namespace="elected"):
    return await plane.api.create(f"{pods(namespace)}?dryRun=All", body)


async def wait_admitted(plane, wanted, body=None):
    """Wait until a new pod is admitted as `wanted`, because registering a webhook takes time."""
    await eventually(
        lambda: dry(plane, body or pod("probe", annotations=ELECTED)),
        accept=wanted,
        ignoring=(ApiError,),
        what="the webhook's registration to take effect",
    )


async def wait_refused(plane, body, namespace="elected"):
    async def is_refused():
        try:
            await dry(plane, body, namespace)
        except ApiError:
            return True
        return False

    await eventually(is_refused, what="the admission policy to take effect")
