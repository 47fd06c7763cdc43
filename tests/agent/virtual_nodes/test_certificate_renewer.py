"""Tests for requesting and renewing the certificate of virtual nodes."""

import asyncio
import base64
import contextlib

import pytest

from mcs.adapters.http.node_certificate import NodeCertificate
from mcs.agent.virtual_nodes.certificate_renewer import NodeCertificateRenewer
from mcs.kubernetes.nodes.serving_certificates import SIGNING_REQUESTS
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.virtual_time import VirtualClock
from tests.support.signing_requests import sign
from tools.polling import eventually

HOUR_S = 3600
CLOCK = VirtualClock()


@contextlib.asynccontextmanager
async def renewing(signer=""):
    cluster = MemoryCluster("c1", CLOCK)
    renewer = NodeCertificateRenewer(cluster, CLOCK, NodeCertificate("10.1.0.7"), signer)
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(renewer.run())
        yield cluster
        task.cancel()


def list_unanswered(cluster):
    return [each for each in cluster.objects(SIGNING_REQUESTS) if "status" not in each]


async def wait_for_request(cluster):
    (request,) = await eventually(lambda: list_unanswered(cluster))
    return request


async def answer(cluster, request, **status):
    await cluster.patch(SIGNING_REQUESTS, request["metadata"]["name"], {"status": status})


async def issue(cluster, lifetime_s):
    request = await wait_for_request(cluster)
    chain = sign(base64.b64decode(request["spec"]["request"]), CLOCK.now(), lifetime_s)
    await answer(cluster, request, certificate=base64.b64encode(chain).decode())


@pytest.mark.parametrize(
    ("version", "option", "signer"),
    [
        ("v1.34.1", "", "kubernetes.io/kubelet-serving"),
        ("v1.34.1-eks-113cf36", "", "beta.eks.amazonaws.com/app-serving"),
        ("v1.34.1-eks-113cf36", "example.com/serving", "example.com/serving"),
    ],
)
async def test_the_platform_determines_the_default_signer(monkeypatch, version, option, signer):
    monkeypatch.setattr("mcs.testing.api_server.cluster.VERSION", version)
    async with renewing(option) as cluster:
        assert (await wait_for_request(cluster))["spec"]["signerName"] == signer


async def test_a_certificate_is_renewed_after_two_thirds_of_the_lifetime_that_the_signer_chose():
    async with renewing() as cluster:
        for hours in (24, 3):
            await issue(cluster, hours * HOUR_S)
            await asyncio.sleep(0.65 * hours * HOUR_S)
            assert not list_unanswered(cluster)
            await asyncio.sleep(0.03 * hours * HOUR_S)
            assert len(list_unanswered(cluster)) == 1


async def test_a_renewal_succeeds_after_an_outage_of_the_api_server():
    async with renewing() as cluster:
        await issue(cluster, 24 * HOUR_S)
        await asyncio.sleep(HOUR_S)
        cluster.stop()
        await asyncio.sleep(20 * HOUR_S)
        cluster.start()
        await asyncio.sleep(HOUR_S)

        assert len(list_unanswered(cluster)) == 1


async def test_a_denied_or_deleted_request_is_replaced(caplog):
    async with renewing() as cluster:
        denial = {"type": "Denied", "status": "True", "reason": "Policy", "message": "not a node"}
        await answer(cluster, await wait_for_request(cluster), conditions=[denial])
        second = await wait_for_request(cluster)
        await cluster.delete(SIGNING_REQUESTS, second["metadata"]["name"])

        assert await wait_for_request(cluster) != second
    assert "has the condition Denied (Policy): not a node" in caplog.text


async def test_a_stuck_request_is_not_repeated_and_each_cause_is_logged_once(caplog):
    async with renewing() as cluster:
        request = await wait_for_request(cluster)
        await asyncio.sleep(HOUR_S)
        await answer(cluster, request, conditions=[{"type": "Approved", "status": "True"}])
        await asyncio.sleep(HOUR_S)

        assert len(cluster.objects(SIGNING_REQUESTS)) == 1
    unapproved, unsigned = caplog.messages
    assert f"kubectl certificate approve {request['metadata']['name']}" in unapproved
    assert "--node-certificate-signer" in unsigned
