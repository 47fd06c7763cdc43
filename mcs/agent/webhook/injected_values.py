"""Finds the pull secrets, requests and limits that other mutating webhooks gave a new pod.

The delegate keeps these values, but not the defaults from a ServiceAccount or a LimitRange.
"""

from __future__ import annotations

import asyncio
import logging
from typing import Final

import msgspec

from mcs.admission.review_response import decode_review_request
from mcs.errors import ClusterError
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import LIMIT_RANGES, SERVICE_ACCOUNTS
from mcs.kubernetes.objects.dependencies import DEFAULT_ACCOUNT
from mcs.kubernetes.platforms import Platform
from mcs.kubernetes.pods.admitted_identity import list_admitted_pull_secrets
from mcs.kubernetes.pods.identity import get_account_name
from mcs.kubernetes.pods.injected_values import InjectedValues, find_injected_resources
from mcs.kubernetes.pods.managed_fields import decode_written_fields
from mcs.kubernetes.pods.user_pod import LIMIT_RANGER_ANNOTATION
from mcs.names import is_namespace_name, is_object_name
from mcs.ports import Cluster
from mcs.runtime.platforms import read_platform

_GKE_ACCOUNT: Final = "iam.gke.io/gcp-service-account"
# A slow lookup must not make the whole webhook call time out.
_TIMEOUT_S: Final = 2.0
_logger = logging.getLogger(__name__)


class InjectedValueFetcher:
    """A client that finds the pull secrets, requests and limits that webhooks gave a new pod.

    It reads the pod's ServiceAccount and the namespace's LimitRanges to rule out their defaults.
    """

    def __init__(self, cluster: Cluster) -> None:
        self._cluster = cluster
        self._platform: Platform | None = None

    async def fetch_annotation(self, body: bytes) -> str:
        """Return the annotation value that lists what other webhooks added to a new pod.

        `body` is the pod's AdmissionReview. The result is `InjectedValues` as JSON, or "" if there
        is nothing to list. It reveals data of the namespace, so send it only to the API server.
        """
        try:
            request = decode_review_request(body)
            if request.operation != "CREATE":
                return ""
            async with asyncio.timeout(_TIMEOUT_S):
                values = await self._fetch_values(request.namespace, request.object or {})
        except (msgspec.DecodeError, UnicodeError, RecursionError, AttributeError, TypeError):
            # The request is malformed, and `review_pod` will report that error.
            return ""
        except (ClusterError, TimeoutError) as error:
            _logger.warning(
                "the ServiceAccount or the LimitRanges of a new pod cannot be read, so its "
                "delegate may lack the pull secrets and requests that webhooks set: %s",
                str(error) or "the API server did not respond in time",
            )
            return ""
        return "" if values == InjectedValues() else msgspec.json.encode(values).decode()

    async def _fetch_values(self, namespace: str, pod: Json) -> InjectedValues:
        metadata, spec = get_dict(pod, "metadata"), get_dict(pod, "spec")
        written = decode_written_fields(msgspec.json.encode(metadata.get("managedFields"))).spec
        account_name = get_account_name(spec)
        if not (written and is_namespace_name(namespace) and is_object_name(account_name)):
            return InjectedValues()
        secrets = list_admitted_pull_secrets(spec, written)
        account: Json = {}
        # Skip the lookup in the common case. Outside GKE, the default ServiceAccount matters only
        # if admission has added pull secrets.
        if secrets or account_name != DEFAULT_ACCOUNT or await self._is_gke():
            account = await self._cluster.read(SERVICE_ACCOUNTS, account_name, namespace=namespace)
        own = {item.get("name") for item in get_list(account, "imagePullSecrets")}
        resources: tuple[str, ...] = ()
        if LIMIT_RANGER_ANNOTATION in get_dict(metadata, "annotations"):
            listed = await self._cluster.list(LIMIT_RANGES, namespace=namespace)
            ranges = [msgspec.json.decode(item.spec) or {} for item in listed.items]
            resources = find_injected_resources(spec, written, ranges)
        return InjectedValues(
            pull_secrets=tuple(name for name in secrets if name not in own),
            resources=resources,
            gke_account=_GKE_ACCOUNT in get_dict(get_dict(account, "metadata"), "annotations"),
        )

    async def _is_gke(self) -> bool:
        self._platform = self._platform or await read_platform(self._cluster)
        return self._platform is Platform.GKE
