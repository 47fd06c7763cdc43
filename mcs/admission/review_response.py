"""The AdmissionReview (v1) request and response that all webhooks share."""

from __future__ import annotations

import base64
from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import CamelCaseStruct
from mcs.names import Keys

_encode: Final = msgspec.json.Encoder().encode


class RequestingUser(CamelCaseStruct, frozen=True, kw_only=True):
    """The user who sent an admission request, as the API server authenticated that user."""

    username: str = ""
    groups: tuple[str, ...] | None = None
    extra: dict[str, list[str] | None] | None = None

    def to_annotations(self, keys: Keys) -> dict[str, str]:
        """Return the annotations that record this user on a pod, or none if the user is unknown."""
        # The annotation has one group per line, so a name with a newline could forge other groups.
        groups = [group for group in self.groups or () if "\n" not in group]
        values = {
            keys.creator_annotation: self.username,
            keys.creator_groups_annotation: "\n".join(groups),
        }
        return {key: value for key, value in values.items() if value}


class _Kind(CamelCaseStruct, frozen=True, kw_only=True):
    kind: str = ""


class AdmissionRequest(CamelCaseStruct, frozen=True, kw_only=True):
    """The request in an AdmissionReview.

    Attributes:
        object: The object that is about to be written.
        old: The stored object that `object` replaces, or None if the request creates the object.
    """

    uid: str
    kind: _Kind = _Kind()
    namespace: str = ""
    name: str = ""
    operation: str = ""
    sub_resource: str = ""
    dry_run: bool | None = None
    user_info: RequestingUser = RequestingUser()
    object: Json | None = None
    old: Json | None = msgspec.field(name="oldObject", default=None)


class _Review(CamelCaseStruct, frozen=True, kw_only=True):
    request: AdmissionRequest


_decoder: Final = msgspec.json.Decoder(_Review)


def decode_review_request(body: bytes) -> AdmissionRequest:
    """Decode an AdmissionReview (v1) and return its request.

    Raises:
        msgspec.DecodeError: The body is not a valid AdmissionReview.
    """
    return _decoder.decode(body).request


def encode_review_response(
    uid: str,
    *,
    patch: Sequence[object] = (),
    warnings: Sequence[str] = (),
    refusal: Json | None = None,
) -> bytes:
    """Encode the AdmissionReview that responds to a request.

    Args:
        uid: The UID of the request.
        patch: The JSON Patch operations to apply to the object.
        warnings: Warnings that the API server shows to the user.
        refusal: The fields of the Status that the user gets, or None to allow the request.
    """
    response: Json = {"uid": uid, "allowed": refusal is None}
    if patch:
        response["patchType"] = "JSONPatch"
        response["patch"] = base64.b64encode(_encode(patch)).decode()
    if warnings:
        response["warnings"] = warnings
    if refusal is not None:
        response["status"] = {"status": "Failure", **refusal}
    return _encode(
        {"apiVersion": "admission.k8s.io/v1", "kind": "AdmissionReview", "response": response}
    )
