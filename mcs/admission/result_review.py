"""The webhook that makes each delegate the owner of the Argo task result that it creates.

Argo's executor names the step's Workflow as the owner, but that Workflow exists only in the source.
If the target knows the Workflow kind, its garbage collector would delete the result within a tenth
of a second.
"""

from __future__ import annotations

from typing import Final

import msgspec

from mcs.admission.review_response import decode_review_request, encode_review_response

_POD_EXTRA_KEY: Final = "authentication.kubernetes.io/pod-{}"
"""The key in `userInfo.extra` for the name or UID of the pod whose token made the request."""
_OK: Final = 200
_BAD_REQUEST: Final = 400
_encode: Final = msgspec.json.Encoder().encode


def review_argo_task_result(body: bytes) -> tuple[int, bytes]:
    """Return the HTTP status and body that respond to the AdmissionReview of a new task result.

    The result is always allowed. It is left unchanged if the request did not come from a pod.
    """
    try:
        request = decode_review_request(body)
    except (msgspec.DecodeError, UnicodeError) as error:
        message = f"the body is not a valid AdmissionReview: {error}"
        return _BAD_REQUEST, _encode({"message": message})
    extra = request.user_info.extra or {}
    name, uid = ((extra.get(_POD_EXTRA_KEY.format(field)) or [""])[0] for field in ("name", "uid"))
    if not (name and uid):
        return _OK, encode_review_response(request.uid)
    owner = {"apiVersion": "v1", "kind": "Pod", "name": name, "uid": uid}
    patch = [{"op": "add", "path": "/metadata/ownerReferences", "value": [owner]}]
    return _OK, encode_review_response(request.uid, patch=patch)
