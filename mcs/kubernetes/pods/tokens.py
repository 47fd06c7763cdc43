"""Requests for ServiceAccount tokens, and the Secret in which a delegate gets those tokens."""

from __future__ import annotations

import base64
import binascii
from collections.abc import Mapping
from typing import Final

import msgspec

from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import CamelCaseStruct, Kind, Object, Pod
from mcs.kubernetes.pods.identity import ProjectedToken
from mcs.names import EXCLUDE_FROM_BACKUP

TOKEN_SUBRESOURCE: Final = "token"  # noqa: S105 # the name of a subresource


class TokenRequestStatus(CamelCaseStruct, frozen=True, kw_only=True):
    """The result of a TokenRequest."""

    token: str = ""


class TokenRequest(Object, frozen=True, kw_only=True):
    """The response to a request for a ServiceAccount token."""

    status: TokenRequestStatus = TokenRequestStatus()


TOKEN_REQUESTS: Final = Kind(TokenRequest, "ServiceAccount", "serviceaccounts")
"""The kind with which the subresource `token` of a ServiceAccount is requested."""


class _Claims(msgspec.Struct):
    iat: float
    exp: float


def build_token_request(token: ProjectedToken, pod: Pod) -> Json:
    """Build the request for a token that the API server accepts only while `pod` exists."""
    metadata = pod.metadata
    bound = {"apiVersion": "v1", "kind": "Pod", "name": metadata.name, "uid": metadata.uid}
    return {
        "apiVersion": "authentication.k8s.io/v1",
        "kind": "TokenRequest",
        "spec": {
            "audiences": [token.audience] if token.audience else [],
            "expirationSeconds": token.lifetime_s,
            "boundObjectRef": bound,
        },
    }


def read_token_lifetime_s(token: str) -> float | None:
    """Return the lifetime that a token's own claims state, or None if they cannot be read.

    The status of a TokenRequest is no substitute, because it does not show an extended lifetime.
    """
    try:
        claims = msgspec.json.decode(
            base64.urlsafe_b64decode(token.split(".")[1] + "=="), type=_Claims
        )
    except (IndexError, binascii.Error, msgspec.DecodeError, UnicodeError):
        return None
    return claims.exp - claims.iat


def build_token_secret(name: str, files: Mapping[str, str], delegate: Pod) -> Json:
    """Build the Secret with a delegate's tokens, which Kubernetes deletes with the delegate."""
    metadata = delegate.metadata
    owner = {"apiVersion": "v1", "kind": "Pod", "name": metadata.name, "uid": metadata.uid}
    return {
        "metadata": {"name": name, "labels": {**EXCLUDE_FROM_BACKUP}, "ownerReferences": [owner]},
        "data": {key: base64.b64encode(text.encode()).decode() for key, text in files.items()},
    }
