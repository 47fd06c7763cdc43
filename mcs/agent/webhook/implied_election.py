"""The lookups that show whether a pod's owner or its namespace elects the pod."""

from __future__ import annotations

import logging
import re
from typing import Final

import msgspec

from mcs.admission.implied_election import NAMESPACE_SCOPES, choose_child_annotations
from mcs.admission.review_response import decode_review_request
from mcs.errors import ClusterError, NotFound
from mcs.kubernetes.json_data import get_dict
from mcs.kubernetes.kinds import NAMESPACES, PODS, Metadata
from mcs.kubernetes.pods.inferred_groups import find_owning_pod
from mcs.names import Keys
from mcs.ports import Cluster

_POD_NAME: Final = re.compile(r"[a-z0-9][-.a-z0-9]{0,252}")
_DECODE_ERRORS: Final = (msgspec.DecodeError, UnicodeError, RecursionError)
_logger = logging.getLogger(__name__)


async def fetch_child_annotations(cluster: Cluster, body: bytes, keys: Keys) -> dict[str, str]:
    """Return the annotations that elect the pod in an AdmissionReview if a remote pod owns it.

    The result is empty for any other pod, and if the owner cannot be read.
    """
    try:
        request = decode_review_request(body)
        metadata = msgspec.convert(get_dict(request.object or {}, "metadata"), Metadata)
    except _DECODE_ERRORS:
        return {}
    reference = find_owning_pod(metadata)
    # Any text can be an owner's name. Only the name of a pod may become a part of a request's path.
    if reference is None or not _POD_NAME.fullmatch(reference.name):
        return {}
    try:
        owner = await cluster.get(PODS, reference.name, namespace=request.namespace)
    except NotFound:
        return {}
    except ClusterError as error:
        _logger.warning(
            "cannot read pod %s/%s, so the new pod that it owns stays in this cluster: %s",
            *(request.namespace, reference.name, error),
        )
        return {}
    return choose_child_annotations(owner, keys) if owner.metadata.uid == reference.uid else {}


async def is_in_elected_namespace(cluster: Cluster, body: bytes, keys: Keys) -> bool:
    """Return whether the object in an AdmissionReview is in a namespace that elects its pods."""
    try:
        namespace = await cluster.get(NAMESPACES, decode_review_request(body).namespace)
    except (*_DECODE_ERRORS, ClusterError):
        return False
    return (namespace.metadata.labels or {}).get(keys.elect_annotation) in NAMESPACE_SCOPES
