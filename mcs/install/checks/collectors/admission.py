"""Reads the webhook configuration, and tests pod admission with dry-run requests."""

from __future__ import annotations

import asyncio
import base64
import binascii
from collections.abc import Callable, Iterable, Sequence
from typing import Final, TypeVar, cast

from mcs.admission.registration import (
    QUERIES_WEBHOOK,
    WEBHOOK,
    find_exposed_path_token,
    find_query_path_secret,
    find_webhook_path_secret,
)
from mcs.deployment.permissions import WEBHOOK_SECRET
from mcs.deployment.workloads import RESTRICTED_CONTAINER_CONTEXT, RESTRICTED_POD_CONTEXT
from mcs.errors import ClusterError, Forbidden, Invalid, NotFound
from mcs.install.checks.cluster_facts import PodRejection, WebhookFacts
from mcs.kubernetes.drift import build_drift_patch
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import CA, CERTIFICATE, PODS, SECRETS, WEBHOOKS, Kind, Object
from mcs.kubernetes.pod_state import PROXY_STATES, get_pod_state
from mcs.names import NO_CLUSTER, Keys
from mcs.networking.gateway_slices import ENDPOINT_SLICES, SERVICE_NAME_LABEL
from mcs.ports import Cluster

T = TypeVar("T", bound=Object)

MAX_TESTED_NAMESPACES: Final = 20
_SIZES: Final = (("1m", "1Mi"), None, ("100m", "128Mi"))
"""The CPU and memory requests of the test pods, in the order in which they are tried.

Tiny requests fit into a quota that is almost used up. The second pod has no requests. Typical
requests satisfy the minimum of a LimitRange.
"""
# mcs tests admission by creating a pod as a dry run. If another webhook in the cluster has side
# effects, the API server refuses the dry run with this phrase. That error is ignored, because it
# does not affect real pods.
NO_DRY_RUN: Final = "does not support dry run"


async def read_webhook_configuration(cluster: Cluster) -> Json | None:
    """Read the webhook configuration of mcs, or return None if it does not exist."""
    try:
        return await cluster.read(WEBHOOKS, WEBHOOK)
    except NotFound:
        return None


def get_webhook_annotation_domain(configuration: Json | None) -> str:
    """Return the annotation domain of the registered webhooks, or "" if there are none."""
    hooks = _get_webhooks(configuration)
    return str(hooks[0].get("name", "")).partition(".")[2] if hooks else ""


def uses_cert_manager(configuration: Json | None) -> bool:
    """Return whether cert-manager manages the certificate of the registered webhooks."""
    annotations = get_dict(get_dict(configuration or {}, "metadata"), "annotations")
    return "cert-manager.io/inject-ca-from" in annotations


async def read_webhook_facts(
    cluster: Cluster,
    configuration: Json,
    expected_objects: Sequence[Json],
    namespace: str,
    days_until_expiry: Callable[[bytes], float],
) -> WebhookFacts:
    """Collect the status of the registered webhooks.

    Args:
        cluster: The cluster to read from.
        configuration: The webhook configuration in the cluster.
        expected_objects: The objects that `mcs manifests agent` generates.
        namespace: The namespace in which mcs is installed.
        days_until_expiry: A function that returns the days until a PEM certificate expires.
    """
    hooks = _get_webhooks(configuration)
    clients = [cast(Json, each.get("clientConfig") or {}) for each in hooks]
    service = cast(dict[str, str], next((c["service"] for c in clients if c.get("service")), {}))
    data, endpoints = await asyncio.gather(
        _read_tls_secret(cluster, namespace), _count_ready_endpoints(cluster, service)
    )
    bundles = [_decode_base64(each.get("caBundle")) for each in clients]
    ca = data.get(CA, b"")
    has_queries = any(str(each.get("name")).startswith(f"{QUERIES_WEBHOOK}.") for each in hooks)
    secret = find_webhook_path_secret(configuration)
    return WebhookFacts(
        differs=build_drift_patch(_get_expected_rules(expected_objects), configuration) is not None,
        trusted=all(bundle and ca in bundle for bundle in bundles),
        days_until_expiry=days_until_expiry(data[CERTIFICATE]) if data.get(CERTIFICATE) else None,
        service=service.get("name", ""),
        endpoints=endpoints,
        exposes_secret=bool(secret) and secret == find_exposed_path_token(configuration),
        lacks_query_secret=has_queries and not find_query_path_secret(configuration),
    )


def _get_webhooks(registered: Json | None) -> list[Json]:
    return cast(list[Json], (registered or {}).get("webhooks") or [])


def _get_expected_rules(wanted: Sequence[Json]) -> Json:
    """Return the expected webhook definitions, except for the customizable `clientConfig`."""
    (configuration,) = (each for each in wanted if each["kind"] == WEBHOOKS.name)
    hooks = [
        {key: value for key, value in each.items() if key != "clientConfig"}
        for each in _get_webhooks(configuration)
    ]
    return {"webhooks": hooks}


async def _read_tls_secret(cluster: Cluster, namespace: str) -> dict[str, bytes]:
    """Read the webhook's TLS Secret, or return an empty dict if it is missing or forbidden."""
    try:
        secret = await cluster.get(SECRETS, WEBHOOK_SECRET, namespace=namespace)
    except (NotFound, Forbidden):
        return {}
    return {key: _decode_base64(value) for key, value in (secret.data or {}).items()}


async def _count_ready_endpoints(cluster: Cluster, service: dict[str, str]) -> int:
    if not service:
        return 0
    label = f"{SERVICE_NAME_LABEL}={service['name']}"
    slices = await cluster.list(ENDPOINT_SLICES, namespace=service["namespace"], labels=label)
    endpoints = [each for item in slices.items for each in item.endpoints or ()]
    return sum(each.conditions.ready is not False for each in endpoints)


def _decode_base64(value: object) -> bytes:
    try:
        return base64.b64decode(str(value or ""), validate=True)
    except binascii.Error:
        return b""


async def find_pod_rejections(
    cluster: Cluster, namespaces: Iterable[str]
) -> dict[str, PodRejection]:
    """Create a small pod in each namespace as a dry run, and return the errors by namespace."""
    names = sorted(namespaces)[:MAX_TESTED_NAMESPACES]
    rejections = await asyncio.gather(*(_find_pod_rejection(cluster, name) for name in names))
    return {name: rejection for name, rejection in zip(names, rejections, strict=True) if rejection}


async def _find_pod_rejection(cluster: Cluster, namespace: str) -> PodRejection | None:
    try:
        await dry_run_test_pod(cluster, PODS, namespace)
    except ClusterError as error:
        if NO_DRY_RUN in error.message:
            return None
        return PodRejection(error.message, is_partial=isinstance(error, Forbidden | Invalid))
    return None


async def find_elected_pod_admission_problem(cluster: Cluster, namespace: str, keys: Keys) -> str:
    """Test with a dry run whether the webhook turns an elected pod into a proxy.

    The test pod is pinned to a cluster that does not exist. A pod that may run locally would be
    admitted even while the webhook is unavailable, which would hide the problem.

    Returns:
        The reason why the pod would not become a proxy. It is empty if the test passed, or if the
        namespace rejects the pod for a reason that is unrelated to mcs.
    """
    annotations = {keys.elect_annotation: "", keys.clustername_annotation: NO_CLUSTER}

    def elect(pod: Json) -> Json:
        return pod | {"metadata": get_dict(pod, "metadata") | {"annotations": annotations}}

    try:
        pod = await dry_run_test_pod(cluster, PODS, namespace, elect)
    except ClusterError as error:
        # The API server's error quotes the name of the failing webhook. The names of the mcs
        # webhooks end with the annotation domain.
        return error.message if f'.{keys.domain}"' in error.message else ""
    if get_pod_state(pod, keys) in PROXY_STATES:
        return ""
    return "the webhook did not turn the pod into a proxy"


async def dry_run_test_pod(
    cluster: Cluster, kind: Kind[T], namespace: str, adapt: Callable[[Json], Json] = dict
) -> T:
    """Create a test pod as a dry run, trying several resource requests until one is admitted.

    `adapt` converts the manifest before it is sent, and `kind` decodes the admitted pod.

    Raises:
        ClusterError: The request failed. If all sizes are rejected, this is the error for the last
            one, which has typical requests.
    """
    refused: ClusterError | None = None
    for size in _SIZES:
        try:
            manifest = adapt(_build_test_pod(size))
            return await cluster.create(kind, manifest, namespace=namespace, dry_run=True)
        except (Forbidden, Invalid) as error:
            refused = error
    assert refused is not None
    raise refused


def _build_test_pod(size: tuple[str, str] | None) -> Json:
    """Build a test pod that satisfies the `restricted` Pod Security Standard."""
    requests = dict(zip(("cpu", "memory"), size, strict=True)) if size else {}
    container: Json = {
        "name": "main",
        "image": "registry.k8s.io/pause:3.10",
        "resources": {"requests": requests, "limits": requests},
        # Common policies, such as the Deployment Safeguards of AKS, require probes.
        "livenessProbe": {"tcpSocket": {"port": 8080}},
        "readinessProbe": {"tcpSocket": {"port": 8081}},
        "securityContext": RESTRICTED_CONTAINER_CONTEXT | RESTRICTED_POD_CONTEXT,
    }
    return {
        "metadata": {"generateName": "mcs-check-", "annotations": {}},
        "spec": {"containers": [container]},
    }
