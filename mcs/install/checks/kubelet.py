"""Checks that the API server can reach virtual nodes, and that it trusts their certificates."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from mcs.install.checks.agent import NEEDS_HEARTBEAT
from mcs.install.checks.check import HealthCheckDefinition, HealthProblem, format_kubectl_command
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.kubernetes.nodes.serving_certificates import DENIED, FAILED, describe_unissued_request
from mcs.kubernetes.platforms import Platform
from mcs.names import format_virtual_node_name

_CERTIFICATE_ERROR: Final = "x509"


def _check_certificates(facts: ClusterFacts) -> Iterator[HealthProblem]:
    is_distrusted = any(_CERTIFICATE_ERROR in node.error for node in facts.virtual_nodes.values())
    for request, is_overdue in facts.unissued_requests:
        if not (is_overdue or is_distrusted or request.find_condition(DENIED, FAILED)):
            continue
        cause, name = describe_unissued_request(request), request.metadata.name
        yield HealthProblem(
            f"kubectl logs, exec and top can fail for remote pods, because {cause}",
            "start kubelet-csr-approver with --ignore-non-system-node, and restart the agent"
            if "kubelet-csr-approver" in cause
            else format_kubectl_command(facts.kubectl_context, "describe", "csr", name),
            warning=True,
        )


def _check_endpoints(facts: ClusterFacts) -> Iterator[HealthProblem]:
    for target, node in sorted(facts.virtual_nodes.items()):
        name = format_virtual_node_name(target)
        if not node.address:
            yield HealthProblem(
                f"node {name} has no address: kubectl logs, exec and top do not work for pods in "
                f"{target}",
                "start the agent with --node-address, as `mcs install` does",
                warning=True,
            )
        elif node.error:
            yield HealthProblem(
                f"the API server cannot reach node {name} at {node.address}, for kubectl logs, "
                f"exec and top: {node.error}",
                _choose_remedy(facts, node.error),
                warning=True,
            )


def _choose_remedy(facts: ClusterFacts, error: str) -> str:
    if _CERTIFICATE_ERROR in error:
        step = (
            "resolve the problem with the agent's CertificateSigningRequest"
            if facts.unissued_requests
            else "set the agent's --node-certificate-signer to a signer that the API server trusts"
        )
        return f"{step}. Until then, use `kubectl logs --insecure-skip-tls-verify-backend`"
    firewall = "open the firewall from the API server to the agent's pods, ports 10250 to 11249"
    platform = facts.platform_facts.platform
    if platform in {Platform.K3S, Platform.RKE2}:
        return (
            f"{firewall}. If the servers have no route to pods, set `egress-selector-mode: cluster`"
            f" in /etc/rancher/{platform.lower()}/config.yaml"
        )
    if platform in {Platform.EKS, Platform.GKE}:
        return f"{firewall} (docs/installation/clouds.md has the commands for {platform})"
    return firewall


KUBELET_CHECKS: Final[tuple[HealthCheckDefinition[ClusterFacts], ...]] = (
    HealthCheckDefinition(
        "node-certificates",
        "the certificate requests for virtual nodes are signed",
        _check_certificates,
        NEEDS_HEARTBEAT,
    ),
    HealthCheckDefinition(
        "kubelet", "kubectl logs and exec reach the agent", _check_endpoints, NEEDS_HEARTBEAT
    ),
)
