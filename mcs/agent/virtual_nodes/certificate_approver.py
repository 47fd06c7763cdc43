"""Approves or denies the CertificateSigningRequests (CSRs) of agents.

This controller runs in `mcs cert-controller`, because an agent must not approve its own request.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from typing import Final

from mcs.errors import NotFound
from mcs.kubernetes.nodes.serving_certificates import (
    APPROVED,
    APPROVED_SIGNERS,
    DENIED,
    FAILED,
    REQUEST_SELECTOR,
    REQUESTING_PODS,
    SIGNING_REQUESTS,
    RequestingPod,
    SigningRequest,
    build_approval_patch,
    find_denial_reason,
)
from mcs.ports import Clock, Cluster
from mcs.runtime.endless_tasks import EndlessTaskGroup
from mcs.runtime.informers.informer import Informer
from mcs.runtime.workqueue import WorkQueue

_POD_ADDRESS_POLL_S: Final = 1.0

_logger = logging.getLogger(__name__)


class NodeCertificateApprover:
    """The controller that reviews the CSRs of agents, and ignores those of all other users.

    Args:
        cluster: The API server.
        clock: The clock for retries.
        parse_address: Returns the IP address in a PEM request, or "" for an unexpected request.
        namespace: The namespace of the agents.
        account: The name of the agents' ServiceAccount.
    """

    def __init__(
        self,
        cluster: Cluster,
        clock: Clock,
        parse_address: Callable[[bytes], str],
        *,
        namespace: str,
        account: str,
    ) -> None:
        self._cluster = cluster
        self._parse_address = parse_address
        self._namespace = namespace
        self._agent_user = f"system:serviceaccount:{namespace}:{account}"
        self._queue = WorkQueue(self._review, clock, name="certificate requests", workers=1)
        self._pending = Informer(
            cluster,
            SIGNING_REQUESTS,
            clock,
            keep=self._keep_if_pending,
            on_change=self._on_change,
            labels=REQUEST_SELECTOR,
        )

    async def run(self) -> None:
        """Review requests until cancelled."""
        async with EndlessTaskGroup() as tasks:
            tasks.create_task(self._queue.run())
            tasks.create_task(self._pending.run())

    def _keep_if_pending(self, request: SigningRequest) -> SigningRequest | None:
        is_decided = request.find_condition(APPROVED, DENIED, FAILED) is not None
        return request if request.spec.username == self._agent_user and not is_decided else None

    def _on_change(self, _before: SigningRequest | None, after: SigningRequest | None) -> None:
        if after is not None:
            self._queue.add(after.metadata.name)

    async def _review(self, name: str) -> float | None:
        request = self._pending.objects.get("", {}).get(name)
        if request is None:
            return None
        pod = await self._read_pod(request.pod_name) if request.pod_name else None
        if reason := _find_reason_to_abstain(request, pod):
            _logger.info("CertificateSigningRequest %s needs another approver: %s", name, reason)
            return None
        # A container can send its request before the kubelet has reported the pod's address.
        if pod is not None and pod.status.phase == "Pending" and not pod.status.pod_ip:
            return _POD_ADDRESS_POLL_S
        denial = find_denial_reason(request, self._parse_address(request.spec.request), pod)
        patch = build_approval_patch(request, denial)
        await self._cluster.patch(SIGNING_REQUESTS, name, patch, subresource="approval")
        if denial:
            _logger.warning("denied CertificateSigningRequest %s: %s", name, denial)
        else:
            _logger.info("approved CertificateSigningRequest %s", name)
        return None

    async def _read_pod(self, name: str) -> RequestingPod | None:
        try:
            return await self._cluster.get(REQUESTING_PODS, name, namespace=self._namespace)
        except NotFound:
            return None


def _find_reason_to_abstain(request: SigningRequest, pod: RequestingPod | None) -> str:
    """Return why mcs leaves a CSR for an administrator to approve, or "" if mcs reviews it."""
    if request.spec.signer_name not in APPROVED_SIGNERS:
        return f"mcs may not approve requests for the signer {request.spec.signer_name}"
    if not request.pod_name:
        return "the agent does not run in a pod, so mcs cannot verify its address"
    if pod is not None and pod.spec.host_network:
        return "the agent uses the host network, so it could impersonate the kubelet of its node"
    return ""
