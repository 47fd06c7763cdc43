"""Decoding and encoding of AdmissionReviews for the eviction webhook (`pods/eviction`)."""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.admission.review_response import decode_review_request, encode_review_response
from mcs.kubernetes.json_data import Json, get_dict
from mcs.names import PodKey

_TOO_MANY_REQUESTS: Final = 429


class EvictionReview(msgspec.Struct, frozen=True, kw_only=True):
    """An admission request for the eviction of a pod.

    Attributes:
        uid: The UID of the request, which the response must repeat.
        pod: The namespace and name of the pod.
        dry_run: Whether the eviction is a dry run.
    """

    uid: str
    pod: PodKey
    dry_run: bool = False

    def encode_response(self, refusal: str) -> bytes:
        """Encode the response, which allows the eviction if the message `refusal` is empty.

        A refusal has status 429, like a refusal by a PodDisruptionBudget, so `kubectl drain` and
        the Cluster Autoscaler retry the eviction.
        """
        if not refusal:
            return encode_review_response(self.uid)
        status: Json = {
            "code": _TOO_MANY_REQUESTS,
            "reason": "TooManyRequests",
            "message": refusal,
        }
        return encode_review_response(self.uid, refusal=status)


def decode_eviction_review(body: bytes) -> EvictionReview:
    """Decode the AdmissionReview (v1) of an eviction.

    Raises:
        msgspec.DecodeError: The body is not a valid AdmissionReview.
    """
    request = decode_review_request(body)
    name = request.name or str(get_dict(request.object or {}, "metadata").get("name", ""))
    return EvictionReview(
        uid=request.uid, pod=PodKey(request.namespace, name), dry_run=bool(request.dry_run)
    )
