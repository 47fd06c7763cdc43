"""The lookup of a new pod's RuntimeClass, whose node selector applies only in this cluster."""

from __future__ import annotations

import logging

import msgspec

from mcs.admission.review_response import decode_review_request
from mcs.errors import ClusterError
from mcs.kubernetes.kinds import RUNTIME_CLASSES
from mcs.kubernetes.objects.runtime_classes import encode_class_labels
from mcs.names import is_object_name
from mcs.ports import Cluster

_logger = logging.getLogger(__name__)


async def fetch_class_labels(cluster: Cluster, body: bytes) -> str:
    """Return the node selector keys that a RuntimeClass gave the pod in an AdmissionReview.

    The result is empty if there are none, or if the class cannot be read. The pod then keeps its
    whole node selector in every cluster.
    """
    # Most pods have no class, and a substring search is much cheaper than decoding the body.
    if b'"runtimeClassName"' not in body:
        return ""
    try:
        request = decode_review_request(body)
    except (msgspec.DecodeError, UnicodeError, RecursionError):
        return ""
    spec = (request.object or {}).get("spec")
    if request.operation != "CREATE" or not isinstance(spec, dict):
        return ""
    name = spec.get("runtimeClassName")
    if not (isinstance(name, str) and is_object_name(name) and spec.get("nodeSelector")):
        return ""
    try:
        return encode_class_labels(await cluster.get(RUNTIME_CLASSES, name))
    except ClusterError as error:
        _logger.warning(
            "cannot read RuntimeClass %s, so its node selector also applies in other clusters: %s",
            name,
            error,
        )
        return ""
