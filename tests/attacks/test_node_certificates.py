"""An agent's stolen token gets a serving certificate only for the address of the agent's pod."""

import asyncio
import base64

import pytest
from cryptography import x509

from mcs.adapters.certificates import list_certificate_hosts
from mcs.deployment.workloads import RESTRICTED_CONTAINER_CONTEXT, RESTRICTED_POD_CONTEXT
from mcs.kubernetes.nodes.serving_certificates import (
    KUBELET_SIGNER,
    SIGNING_REQUESTS,
    build_signing_request,
)
from mcs.names import Keys
from tests.attacks.conftest import refused
from tests.control_planes.pods import DOMAIN, path, plain
from tests.support.signing_requests import build_request
from tools.cluster.api import Api

pytestmark = pytest.mark.kubernetes

REQUESTS = SIGNING_REQUESTS.path()
POD = path("mcs-system", "robbed-agent")


@pytest.fixture(scope="module")
def thief(federation):
    """Return a client with the token of a running pod of the agent."""
    plane = federation.planes["c1"]

    async def start():
        pod = plain("robbed-agent", "mcs-system", serviceAccountName="mcs-agent")
        context = RESTRICTED_POD_CONTEXT | RESTRICTED_CONTAINER_CONTEXT
        pod["spec"]["containers"][0]["securityContext"] = context
        await plane.apply([pod])
        await plane.api.wait_pod("robbed-agent", "Running", namespace="mcs-system")
        token = await plane.kubectl(
            *("create", "token", "mcs-agent", "--namespace=mcs-system"),
            *("--bound-object-kind=Pod", "--bound-object-name=robbed-agent"),
        )
        return Api(plane.url, plane.folder / "ca.crt", token=token.strip())

    yield asyncio.run(start())
    asyncio.run(plane.api.delete(POD))


async def submit(client, *hosts):
    created = await client.create(
        REQUESTS, build_signing_request(build_request(*hosts), KUBELET_SIGNER)
    )
    return f"{REQUESTS}/{created['metadata']['name']}"


async def test_an_agent_gets_a_certificate_for_its_own_address_and_for_no_other(thief):
    address = (await thief.get(POD))["status"]["podIP"]

    issued = await thief.wait(await submit(thief, address), lambda r: "certificate" in r["status"])
    chain = base64.b64decode(issued["status"]["certificate"])
    assert list_certificate_hosts(x509.load_pem_x509_certificate(chain)) == [address]
    for hosts in (["10.96.0.1"], [address, "10.96.0.1"], [address, "kubernetes.default.svc"]):
        decided = await thief.wait(await submit(thief, *hosts), lambda r: r["status"])
        assert [each["type"] for each in decided["status"]["conditions"]] == ["Denied"]


async def test_an_agent_cannot_approve_or_sign_its_own_request(federation):
    # The cert-controller leaves the request of a token without a pod undecided.
    client = await federation.planes["c1"].api_for("mcs-system/mcs-agent")
    request = await submit(client, "10.96.0.1")
    approval = {"status": {"conditions": [{"type": "Approved", "status": "True"}]}}

    for subresource in ("", "/approval", "/status"):
        await refused(client.merge(request + subresource, approval))
    await federation.planes["c1"].api.delete(request)


async def test_an_agent_cannot_request_a_client_certificate(thief):
    request = build_request(subject="CN=system:kube-controller-manager")
    manifest = build_signing_request(request, "kubernetes.io/kube-apiserver-client")
    manifest["spec"]["usages"] = ["client auth"]

    await refused(thief.create(REQUESTS, manifest), "only serving certificates")


async def test_an_agent_cannot_change_the_address_of_its_pod_even_if_it_looks_like_a_proxy(
    federation, thief
):
    api = federation.planes["c1"].api
    forged = {"status": {"podIP": "10.96.0.1", "podIPs": [{"ip": "10.96.0.1"}]}}
    await refused(thief.merge(f"{POD}/status", forged))

    await api.merge(POD, {"metadata": {"finalizers": [Keys(DOMAIN).proxy_finalizer]}})
    try:
        await refused(thief.merge(f"{POD}/status", forged), "its own pods")
    finally:
        await api.merge(POD, {"metadata": {"finalizers": None}})


async def test_the_cert_controller_cannot_request_certificates(federation):
    client = await federation.planes["c1"].api_for("mcs-system/mcs-cert-controller")

    await refused(submit(client, "10.96.0.1"))
