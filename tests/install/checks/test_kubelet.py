"""The checks of virtual nodes tell certificate problems from network problems."""

import pytest

from mcs.install.checks.cluster_facts import VirtualNodeFacts
from mcs.install.checks.collectors.virtual_nodes import read_unissued_requests
from mcs.install.checks.platform_facts import PlatformFacts
from mcs.kubernetes.kinds import PODS
from mcs.kubernetes.nodes.serving_certificates import (
    KUBELET_SIGNER,
    REQUEST_LABELS,
    SIGNING_REQUESTS,
    build_signing_request,
)
from mcs.kubernetes.platforms import Platform
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.clocks import HandClock
from tests.support.installation_facts import joined, problems

APPROVED = {"conditions": [{"type": "Approved", "status": "True"}]}
DENIED = {"conditions": [{"type": "Denied", "status": "True", "message": "kubelet-csr-approver"}]}
SIGNED = APPROVED | {"certificate": "YQ=="}


def failing_nodes(error):
    return dict.fromkeys(["c1", "c2"], VirtualNodeFacts(address="10.0.0.1:10250", error=error))


async def check_requests(*statuses, sender="agent", age_s=60, **changed):
    """Create a request with each status, and run the checks when the last has the age `age_s`."""
    clock = HandClock()
    cluster = MemoryCluster("c1", clock)
    spec = {"containers": [{"name": "a", "image": "a"}]}
    pod = {"metadata": {"name": "agent", "labels": REQUEST_LABELS}, "spec": spec}
    await cluster.create(PODS, pod, namespace="default")
    for status in statuses:
        clock.elapsed_s += 10
        request = build_signing_request(b"", KUBELET_SIGNER) | {"status": status}
        request["spec"]["extra"] = {"authentication.kubernetes.io/pod-name": [sender]}
        await cluster.create(SIGNING_REQUESTS, request)
    unissued = await read_unissued_requests(cluster, "default", clock.now() + age_s)
    return problems(joined(), unissued_requests=unissued, **changed)


@pytest.mark.parametrize(
    ("status", "text", "remedy"),
    [
        ({}, "is not approved", "describe csr mcs-agent-"),
        (APPROVED, "--node-certificate-signer", "describe csr mcs-agent-"),
        (DENIED, "Denied", "--ignore-non-system-node"),
    ],
)
async def test_a_request_without_a_certificate_is_reported_with_its_state(status, text, remedy):
    problem = (await check_requests(SIGNED, status))["node-certificates"]

    assert text in problem.text
    assert remedy in problem.remedy
    assert problem.warning


async def test_new_replaced_and_orphaned_requests_are_not_reported():
    assert await check_requests({}, age_s=2) == {}
    assert await check_requests(DENIED, SIGNED) == {}
    assert await check_requests(DENIED, sender="deleted") == {}


async def test_even_a_new_request_explains_a_certificate_error():
    found = await check_requests({}, age_s=2, virtual_nodes=failing_nodes("x509: unknown"))

    assert list(found) == ["node-certificates", "kubelet"]
    assert "CertificateSigningRequest" in found["kubelet"].remedy


@pytest.mark.parametrize(
    ("platform", "error", "remedy"),
    [
        (Platform.EKS, "x509: unknown authority", "--node-certificate-signer"),
        (Platform.GKE, "no response within 5 s", "the commands for GKE"),
        (Platform.RKE2, "502", "`egress-selector-mode: cluster` in /etc/rancher/rke2/"),
        (Platform.OTHER, "no response within 5 s", "open the firewall"),
    ],
)
def test_the_remedy_for_an_unreachable_node_fits_its_cause(platform, error, remedy):
    facts = PlatformFacts(platform=platform)
    found = problems(joined(), virtual_nodes=failing_nodes(error), platform_facts=facts)

    assert remedy in found["kubelet"].remedy
