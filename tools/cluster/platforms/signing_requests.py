"""The approval and signing of CertificateSigningRequests (CSRs)."""

import base64
import datetime as dt

from cryptography import x509
from cryptography.hazmat.primitives import hashes

from mcs.adapters.certificates import SERVER_AUTH, encode_certificate_pem, load_key_pair
from mcs.adapters.http.node_certificate import parse_requested_address
from tools.cluster.api import Object
from tools.cluster.platforms.rules import ControllerRule, ImitatedCluster

REQUESTS = "/apis/certificates.k8s.io/v1/certificatesigningrequests"
_EKS_USAGES = {"digital signature", "key encipherment", "server auth"}


async def _approve_agent_process(cluster: ImitatedCluster, request: Object) -> None:
    """Approve the CSR of an agent that runs outside a pod, as an administrator would."""
    spec = request["spec"]
    if (
        spec["username"] == "system:serviceaccount:mcs-system:mcs-agent"
        and "authentication.kubernetes.io/pod-name" not in spec.get("extra", {})
        and not request["status"].get("conditions")
        and parse_requested_address(base64.b64decode(spec["request"])) == cluster.address
    ):
        status = {"conditions": [{"type": "Approved", "status": "True", "reason": "Administrator"}]}
        path = f"{REQUESTS}/{request['metadata']['name']}/approval"
        await cluster.api.merge(path, {"status": status})


def is_signed_by_eks(request: Object) -> bool:
    """Return whether EKS issues a certificate for an approved CSR. It ignores all other CSRs.

    Sources:
        https://github.com/admiraltyio/admiralty/issues/120 (the standard signer)
        https://docs.aws.amazon.com/eks/latest/userguide/cert-signing.html (the usages)
        https://github.com/aws/containers-roadmap/issues/2079 (the name)
    """
    spec = request["spec"]
    if spec["signerName"] == "kubernetes.io/kubelet-serving":
        return bool(spec["username"].startswith("system:node:"))
    return (
        spec["signerName"] == "beta.eks.amazonaws.com/app-serving"
        and set(spec["usages"]) <= _EKS_USAGES
        and not request["metadata"]["name"].startswith("csr-")
    )


async def _sign_as_eks(cluster: ImitatedCluster, request: Object) -> None:
    spec, status = request["spec"], request["status"]
    is_approved = [each["type"] for each in status.get("conditions", ())] == ["Approved"]
    if "certificate" in status or not is_approved or not is_signed_by_eks(request):
        return
    ca = load_key_pair(*((cluster.folder / name).read_bytes() for name in ("ca.crt", "ca.key")))
    parsed = x509.load_pem_x509_csr(base64.b64decode(spec["request"]))
    names = parsed.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    now = dt.datetime.now(dt.UTC)
    certificate = (
        x509.CertificateBuilder()
        .issuer_name(ca.certificate.subject)
        .subject_name(parsed.subject)
        .public_key(parsed.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now)
        .not_valid_after(now + dt.timedelta(seconds=spec.get("expirationSeconds", 86_400)))
        .add_extension(names, critical=False)
        .add_extension(x509.ExtendedKeyUsage([SERVER_AUTH]), critical=False)
        .sign(ca.key, hashes.SHA256())
    )
    encoded = base64.b64encode(encode_certificate_pem(certificate)).decode()
    path = f"{REQUESTS}/{request['metadata']['name']}/status"
    await cluster.api.merge(path, {"status": {"certificate": encoded}})


ADMINISTRATOR = ControllerRule(REQUESTS, _approve_agent_process)
EKS_SIGNER = ControllerRule(REQUESTS, _sign_as_eks)
