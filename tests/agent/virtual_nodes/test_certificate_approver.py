"""Tests for approving and denying the CertificateSigningRequests of agents."""

import asyncio

import pytest

from mcs.adapters.http.node_certificate import parse_requested_address
from mcs.agent.virtual_nodes.certificate_approver import NodeCertificateApprover
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.nodes.serving_certificates import (
    EKS_SIGNER,
    KUBELET_SIGNER,
    SIGNING_REQUESTS,
    build_signing_request,
)
from mcs.testing.api_server.cluster import MemoryCluster
from mcs.testing.virtual_time import VirtualClock
from tests.support.signing_requests import build_request

ADDRESS = "10.1.0.7"


def describe_sender(name, uid):
    prefix = "authentication.kubernetes.io/pod-"
    return {f"{prefix}name": [name], f"{prefix}uid": [uid]}


async def review(*, hosts=(ADDRESS,), pod_ip=ADDRESS, phase="Running", host_network=False, **spec):
    """Return the conditions of a request whose pod reports its address only after sending it."""
    clock = VirtualClock()
    cluster = MemoryCluster("c1", clock)
    pod_spec = {"containers": [{"name": "agent", "image": "mcs"}], "hostNetwork": host_network}
    manifest = {"metadata": {"name": "agent"}, "spec": pod_spec}
    pod = await cluster.create(PODS, manifest, namespace="default")
    request = build_signing_request(build_request(*hosts), KUBELET_SIGNER)
    request["spec"] |= {
        "username": "system:serviceaccount:default:mcs-agent",
        "extra": describe_sender("agent", pod.metadata.uid),
        **spec,
    }
    name = (await cluster.create(SIGNING_REQUESTS, request)).metadata.name
    approver = NodeCertificateApprover(
        cluster, clock, parse_requested_address, namespace="default", account="mcs-agent"
    )
    async with asyncio.TaskGroup() as tasks:
        task = tasks.create_task(approver.run())
        await asyncio.sleep(10)
        patch = {"status": {"phase": phase, "podIP": pod_ip}}
        await cluster.patch(PODS, "agent", patch, namespace="default", subresource="status")
        await asyncio.sleep(10)
        task.cancel()
    return (await cluster.get(SIGNING_REQUESTS, name)).status.conditions


@pytest.mark.parametrize(
    "case", [{}, {"signerName": EKS_SIGNER}, {"hosts": ["fd00::7"], "pod_ip": "fd00:0::7"}], ids=str
)
async def test_a_request_for_the_address_of_its_sender_is_approved(case):
    assert [condition.type for condition in await review(**case)] == ["Approved"]


@pytest.mark.parametrize(
    ("case", "reason"),
    [
        ({"hosts": ["10.96.0.1"]}, "10.96.0.1 is not the address of the pod agent"),
        ({"hosts": [ADDRESS, "kubernetes"]}, "for one IP address"),
        ({"usages": ["digital signature", "server auth", "client auth"]}, "only a serving"),
        ({"expirationSeconds": None}, "must expire"),
        ({"expirationSeconds": 86_401}, "must expire"),
        ({"extra": describe_sender("agent", "earlier-uid")}, "has ended"),
        ({"extra": describe_sender("deleted", "uid")}, "has ended"),
        ({"phase": "Failed"}, "has ended"),
    ],
    ids=str,
)
async def test_any_other_request_of_an_agents_pod_is_denied_with_a_reason(case, reason):
    (condition,) = await review(**case)

    assert condition.type == "Denied"
    assert reason in condition.message


@pytest.mark.parametrize(
    "case",
    [
        {"username": "system:serviceaccount:other:mcs-agent"},
        {"signerName": "example.com/serving"},
        {"extra": {}},
        {"host_network": True},
    ],
    ids=str,
)
async def test_a_request_that_mcs_cannot_verify_is_left_to_other_approvers(case):
    assert await review(**case) == ()
