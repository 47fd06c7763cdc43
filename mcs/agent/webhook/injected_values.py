"""The lookups that distinguish this cluster's defaults from the other values of a new pod."""

from __future__ import annotations

import asyncio
import logging
from typing import Final

import msgspec

from mcs.errors import ClusterError
from mcs.kubernetes.admission.review_response import decode_review_request
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import LIMIT_RANGES, SERVICE_ACCOUNTS
from mcs.kubernetes.objects.dependencies import DEFAULT_ACCOUNT
from mcs.kubernetes.pods.admitted_identity import list_admitted_pull_secrets
from mcs.kubernetes.pods.identity import get_account_name
from mcs.kubernetes.pods.injected_values import InjectedValues, find_injected_resources
from mcs.kubernetes.pods.managed_fields import decode_written_fields
from mcs.kubernetes.pods.user_pod import LIMIT_RANGER_ANNOTATION
from mcs.names import is_namespace_name, is_object_name
from mcs.ports import Cluster

_GKE_ACCOUNT: Final = "iam.gke.io/gcp-service-account"
# A slow lookup must not make the whole webhook call time out.
_TIMEOUT_S: Final = 2.0
_logger = logging.getLogger(__name__)


async def fetch_injected_annotation(cluster: Cluster, body: bytes) -> str:
    """Return the encoded `InjectedValues` of the pod in an AdmissionReview, or "" if it has none.

    The result describes objects of the pod's namespace, so the review must be the API server's.
    """
    try:
        request = decode_review_request(body)
        if request.operation != "CREATE":
            return ""
        async with asyncio.timeout(_TIMEOUT_S):
            values = await _fetch_injected_values(cluster, request.namespace, request.object or {})
    except (msgspec.DecodeError, UnicodeError, RecursionError, AttributeError, TypeError):
        # `review_pod` responds to a malformed request.
        return ""
    except (ClusterError, TimeoutError) as error:
        _logger.warning(
            "the ServiceAccount or the LimitRanges of a new pod cannot be read, so its delegate "
            "may lack the pull secrets and requests that webhooks set: %s",
            str(error) or "the API server did not respond in time",
        )
        return ""
    return "" if values == InjectedValues() else msgspec.json.encode(values).decode()


async def _fetch_injected_values(cluster: Cluster, namespace: str, pod: Json) -> InjectedValues:
    metadata, spec = get_dict(pod, "metadata"), get_dict(pod, "spec")
    written = decode_written_fields(msgspec.json.encode(metadata.get("managedFields"))).spec
    account_name = get_account_name(spec)
    if not (written and is_namespace_name(namespace) and is_object_name(account_name)):
        return InjectedValues()
    secrets = list_admitted_pull_secrets(spec, written)
    account: Json = {}
    # The default account rarely has a cloud identity, so most pods need no request.
    if secrets or account_name != DEFAULT_ACCOUNT:
        account = await cluster.read(SERVICE_ACCOUNTS, account_name, namespace=namespace)
    own = {item.get("name") for item in get_list(account, "imagePullSecrets")}
    resources: tuple[str, ...] = ()
    if LIMIT_RANGER_ANNOTATION in get_dict(metadata, "annotations"):
        listed = await cluster.list(LIMIT_RANGES, namespace=namespace)
        ranges = [msgspec.json.decode(item.spec) or {} for item in listed.items]
        resources = find_injected_resources(spec, written, ranges)
    return InjectedValues(
        pull_secrets=tuple(name for name in secrets if name not in own),
        resources=resources,
        gke_account=_GKE_ACCOUNT in get_dict(get_dict(account, "metadata"), "annotations"),
    )
