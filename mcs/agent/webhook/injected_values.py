"""The lookups that distinguish this cluster's defaults from the other values of a new pod."""

from __future__ import annotations

import logging

import msgspec

from mcs.errors import ClusterError
from mcs.kubernetes.admission.review_response import decode_review_request
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import LIMIT_RANGES, SERVICE_ACCOUNTS
from mcs.kubernetes.pods.admitted_identity import list_admitted_pull_secrets
from mcs.kubernetes.pods.identity import get_account_name
from mcs.kubernetes.pods.injected_values import InjectedValues, find_injected_resources
from mcs.kubernetes.pods.managed_fields import decode_written_fields
from mcs.kubernetes.pods.user_pod import LIMIT_RANGER_ANNOTATION
from mcs.names import is_namespace_name, is_object_name
from mcs.ports import Cluster

_logger = logging.getLogger(__name__)


async def fetch_injected_annotation(cluster: Cluster, body: bytes) -> str:
    """Return the encoded `InjectedValues` of the pod in an AdmissionReview, or "" if it has none.

    The result describes objects of the pod's namespace, so the review must be the API server's.
    """
    # Most pods have neither value, and a substring search is much cheaper than decoding the body.
    if b'"imagePullSecrets"' not in body and LIMIT_RANGER_ANNOTATION.encode() not in body:
        return ""
    try:
        request = decode_review_request(body)
        if request.operation != "CREATE":
            return ""
        values = await _fetch_injected_values(cluster, request.namespace, request.object or {})
    except (msgspec.DecodeError, UnicodeError, RecursionError, AttributeError, TypeError):
        # `review_pod` responds to a malformed request.
        return ""
    except ClusterError as error:
        _logger.warning(
            "the pull secrets and requests that webhooks gave a pod apply only in this cluster, "
            "because its ServiceAccount or its LimitRanges cannot be read: %s",
            error,
        )
        return ""
    return "" if values == InjectedValues() else msgspec.json.encode(values).decode()


async def _fetch_injected_values(cluster: Cluster, namespace: str, pod: Json) -> InjectedValues:
    metadata, spec = get_dict(pod, "metadata"), get_dict(pod, "spec")
    written = decode_written_fields(msgspec.json.encode(metadata.get("managedFields"))).spec
    account_name = get_account_name(spec)
    if not (written and is_namespace_name(namespace) and is_object_name(account_name)):
        return InjectedValues()
    if secrets := list_admitted_pull_secrets(spec, written):
        account = await cluster.read(SERVICE_ACCOUNTS, account_name, namespace=namespace)
        own = {item.get("name") for item in get_list(account, "imagePullSecrets")}
        secrets = tuple(name for name in secrets if name not in own)
    resources: tuple[str, ...] = ()
    if LIMIT_RANGER_ANNOTATION in get_dict(metadata, "annotations"):
        listed = await cluster.list(LIMIT_RANGES, namespace=namespace)
        ranges = [msgspec.json.decode(item.spec) or {} for item in listed.items]
        resources = find_injected_resources(spec, written, ranges)
    return InjectedValues(pull_secrets=secrets, resources=resources)
