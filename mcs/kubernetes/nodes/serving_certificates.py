"""The CertificateSigningRequests (CSRs) with which agents get certificates for virtual nodes.

The CA that signs kubelet certificates often signs the API server's certificate too. An agent with a
certificate for any address could therefore impersonate the API server. For that reason, another
process approves each request, and only for the address of the pod that sent it (decision 0064).
"""

from __future__ import annotations

import base64
import ipaddress
from typing import Final

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import PODS, CamelCaseStruct, Condition, Kind, Object, PodStatus
from mcs.kubernetes.platforms import Platform

KUBELET_SIGNER: Final = "kubernetes.io/kubelet-serving"
EKS_SIGNER: Final = "beta.eks.amazonaws.com/app-serving"
APPROVED_SIGNERS: Final = (KUBELET_SIGNER, EKS_SIGNER)
"""The signers whose requests mcs approves. Any other signer needs its own approver."""
NO_SIGNER: Final = "none"
"""The value of `--node-certificate-signer` with which the agent requests no certificate."""

SERVING_USAGES: Final = ("digital signature", "server auth")
LIFETIME_S: Final = 86_400
"""The requested lifetime. It is short, because the cluster reuses the address of a deleted pod."""

REQUEST_LABELS: Final = {"app.kubernetes.io/name": "mcs-agent", "app.kubernetes.io/part-of": "mcs"}
REQUEST_SELECTOR: Final = ",".join(f"{key}={value}" for key, value in REQUEST_LABELS.items())
APPROVED: Final = "Approved"
DENIED: Final = "Denied"
FAILED: Final = "Failed"

# The prefix must not be "csr-", because EKS signs requests with that prefix only for kubelets.
_NAME_PREFIX: Final = "mcs-agent-"
_POD_NAME: Final = "authentication.kubernetes.io/pod-name"
_POD_UID: Final = "authentication.kubernetes.io/pod-uid"


class SigningRequestSpec(CamelCaseStruct, frozen=True, kw_only=True):
    """The `spec` of a CSR. The API server sets `username` and `extra` from the client's token."""

    request: bytes = b""
    signer_name: str = ""
    usages: tuple[str, ...] = ()
    expiration_seconds: int | None = None
    username: str = ""
    extra: dict[str, tuple[str, ...]] = {}


class SigningRequestStatus(CamelCaseStruct, frozen=True, kw_only=True):
    """The `status` of a CSR."""

    conditions: tuple[Condition, ...] = ()
    certificate: bytes = b""


class SigningRequest(Object, frozen=True, kw_only=True):
    """A CertificateSigningRequest (`certificates.k8s.io/v1`)."""

    spec: SigningRequestSpec = SigningRequestSpec()
    status: SigningRequestStatus = SigningRequestStatus()

    @property
    def pod_name(self) -> str:
        """The name of the pod that sent the request, or "" if its token belongs to no pod."""
        return next(iter(self.spec.extra.get(_POD_NAME, ())), "")

    def find_condition(self, *types: str) -> Condition | None:
        """Return the first condition that has one of these types, or None."""
        return next((each for each in self.status.conditions if each.type in types), None)


class _RequestingPodSpec(CamelCaseStruct, frozen=True, kw_only=True):
    host_network: bool = False


class RequestingPod(Object, frozen=True, kw_only=True):
    """The fields of an agent's pod that determine whether its CSR is approved."""

    spec: _RequestingPodSpec = _RequestingPodSpec()
    status: PodStatus = PodStatus()


SIGNING_REQUESTS: Final = Kind(
    SigningRequest,
    "CertificateSigningRequest",
    "certificatesigningrequests",
    api="certificates.k8s.io/v1",
    namespaced=False,
)
REQUESTING_PODS: Final = Kind(RequestingPod, PODS.name, PODS.plural)


def choose_signer(platform: Platform) -> str:
    """Return the `signerName` with which to request a virtual node's certificate on a platform."""
    # EKS issues certificates of the standard signer only to the kubelets of its own instances.
    return EKS_SIGNER if platform is Platform.EKS else KUBELET_SIGNER


def build_signing_request(request_pem: bytes, signer: str) -> Json:
    """Build the manifest of a CSR for a serving certificate."""
    return {
        "apiVersion": SIGNING_REQUESTS.api,
        "kind": SIGNING_REQUESTS.name,
        "metadata": {"generateName": _NAME_PREFIX, "labels": dict(REQUEST_LABELS)},
        "spec": {
            "request": base64.b64encode(request_pem).decode(),
            "signerName": signer,
            "usages": list(SERVING_USAGES),
            "expirationSeconds": LIFETIME_S,
        },
    }


def find_denial_reason(request: SigningRequest, address: str, pod: RequestingPod | None) -> str:
    """Return why an agent's CSR must be denied, or "" if it can be approved.

    Args:
        request: The CSR.
        address: The IP address in the CSR, or "" if the CSR has any other content.
        pod: The pod that sent the CSR, or None if it no longer exists.
    """
    spec = request.spec
    if not address or sorted(spec.usages) != sorted(SERVING_USAGES):
        return "an agent may request only a serving certificate for one IP address"
    if not spec.expiration_seconds or spec.expiration_seconds > LIFETIME_S:
        return f"the certificate of an agent must expire within {LIFETIME_S} seconds"
    is_sender = pod is not None and spec.extra.get(_POD_UID) == (pod.metadata.uid,)
    # A pod that has ended still shows its address, which may belong to another pod by now.
    if pod is None or not is_sender or pod.status.phase in {"Succeeded", "Failed"}:
        return f"the pod {request.pod_name}, which sent the request, has ended"
    if not pod.status.pod_ip or ipaddress.ip_address(pod.status.pod_ip) != ipaddress.ip_address(
        address
    ):
        return f"{address} is not the address of the pod {request.pod_name}, which sent the request"
    return ""


def build_approval_patch(request: SigningRequest, denial_reason: str) -> Json:
    """Build the merge patch that denies a CSR, or approves it if `denial_reason` is empty."""
    condition = {
        "type": DENIED if denial_reason else APPROVED,
        "status": "True",
        "reason": "ReviewedByMcs",
        "message": denial_reason or f"the address belongs to the pod {request.pod_name}",
    }
    # The precondition keeps the approval from reaching a newer request with the same name.
    return {
        "metadata": {"resourceVersion": request.metadata.resource_version},
        "status": {"conditions": [condition]},
    }


def describe_unissued_request(request: SigningRequest) -> str:
    """Explain why a CSR has no certificate, and what the administrator can do."""
    name, signer = request.metadata.name, request.spec.signer_name
    subject = f"CertificateSigningRequest {name}"
    if refusal := request.find_condition(DENIED, FAILED):
        return f"{subject} has the condition {refusal.type} ({refusal.reason}): {refusal.message}"
    if request.find_condition(APPROVED):
        return (
            f"{subject} is approved, but the signer {signer} has issued no certificate. Choose "
            "another signer with the agent's option --node-certificate-signer"
        )
    return (
        f"{subject} is not approved. Check the log of mcs-cert-controller, or review the request "
        f"and run `kubectl certificate approve {name}`"
    )
