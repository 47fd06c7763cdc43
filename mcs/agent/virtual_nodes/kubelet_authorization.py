"""Authentication and authorization for the kubelet API of virtual nodes, as a kubelet does it.

API servers authenticate with a client certificate, and other clients with a bearer token. The agent
validates a token with a TokenReview, and checks access with a SubjectAccessReview.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import urlsplit

from mcs.errors import ClusterError, LeadershipLost
from mcs.kubernetes.kinds import CamelCaseStruct, Kind, Object, UserInfo
from mcs.kubernetes.nodes.kubelet_api import find_required_node_subresource
from mcs.ports import Clock, Cluster, HttpRequest

# How long the result of a TokenReview or SubjectAccessReview is cached. Kubelets cache denials for
# the same time.
CACHE_TTL_S: Final = 30.0
MAX_CACHE_ENTRIES: Final = 1024
_VERBS: Final = {"GET": "get", "POST": "create", "PUT": "update", "DELETE": "delete"}


class _TokenStatus(CamelCaseStruct, frozen=True, kw_only=True):
    authenticated: bool = False
    user: UserInfo = UserInfo()


class TokenReview(Object, frozen=True, kw_only=True):
    """A TokenReview (`authentication.k8s.io/v1`), which maps a bearer token to a user."""

    status: _TokenStatus = _TokenStatus()


class _AccessStatus(CamelCaseStruct, frozen=True, kw_only=True):
    allowed: bool = False
    reason: str = ""


class SubjectAccessReview(Object, frozen=True, kw_only=True):
    """A SubjectAccessReview (`authorization.k8s.io/v1`), which checks a user's permission."""

    status: _AccessStatus = _AccessStatus()


TOKEN_REVIEWS: Final = Kind(
    TokenReview,
    "TokenReview",
    "tokenreviews",
    api="authentication.k8s.io/v1",
    namespaced=False,
)
ACCESS_REVIEWS: Final = Kind(
    SubjectAccessReview,
    "SubjectAccessReview",
    "subjectaccessreviews",
    api="authorization.k8s.io/v1",
    namespaced=False,
)


class KubeletAuthorizer:
    """An authorizer for kubelet API requests that delegates to this cluster's API server."""

    def __init__(self, cluster: Cluster, clock: Clock) -> None:
        self._cluster = cluster
        self._clock = clock
        # The expiry time and the result of each TokenReview and SubjectAccessReview.
        self._cache: dict[tuple[str, ...], tuple[float, Any]] = {}

    async def find_denial(
        self, node: str, request: HttpRequest, certificate: Mapping[str, Any] | None
    ) -> tuple[int, str] | None:
        """Return the HTTP status and text that deny a request, or None if it is allowed.

        Args:
            node: The name of the virtual node.
            request: The request to its kubelet API.
            certificate: The verified client certificate in the format of Python's `ssl` module, if
                any.
        """
        try:
            user = _parse_certificate_user(certificate) or await self._authenticate_token(
                request.header("authorization")
            )
            if user is None:
                return 401, "Unauthorized"
            verb = _VERBS.get(request.method, request.method.lower())
            subresource = find_required_node_subresource(urlsplit(request.target).path)
            if await self._is_allowed(user, verb, node, subresource):
                return None
        except (ClusterError, LeadershipLost) as error:
            return 500, f"cannot authorize the request with the API server: {error}"
        return 403, (
            f"Forbidden (user={user.username}, verb={verb}, resource=nodes, "
            f"subresource(s)=[{subresource}])"
        )

    async def _authenticate_token(self, header: str) -> UserInfo | None:
        scheme, _, token = header.partition(" ")
        if scheme.lower() != "bearer" or not token:
            return None
        key = ("token", hashlib.sha256(token.encode()).hexdigest())
        if (status := self._get_cached(key)) is None:
            review = await self._cluster.create(
                TOKEN_REVIEWS,
                {"apiVersion": TOKEN_REVIEWS.api, "kind": "TokenReview", "spec": {"token": token}},
            )
            status = self._store(key, review.status)
        return status.user if status.authenticated else None

    async def _is_allowed(self, user: UserInfo, verb: str, node: str, subresource: str) -> bool:
        key = ("access", user.username, *user.groups, verb, node, subresource)
        if (status := self._get_cached(key)) is None:
            review = await self._cluster.create(
                ACCESS_REVIEWS,
                {
                    "apiVersion": ACCESS_REVIEWS.api,
                    "kind": "SubjectAccessReview",
                    "spec": {
                        "user": user.username,
                        "groups": list(user.groups),
                        "resourceAttributes": {
                            "verb": verb,
                            "version": "v1",
                            "resource": "nodes",
                            "subresource": subresource,
                            "name": node,
                        },
                    },
                },
            )
            status = self._store(key, review.status)
        return bool(status.allowed)

    def _get_cached(self, key: tuple[str, ...]) -> Any:
        until_s, result = self._cache.get(key, (0.0, None))
        return result if self._clock.monotonic() < until_s else None

    def _store(self, key: tuple[str, ...], result: Any) -> Any:
        if len(self._cache) >= MAX_CACHE_ENTRIES:
            self._cache.clear()
        self._cache[key] = self._clock.monotonic() + CACHE_TTL_S, result
        return result


def _parse_certificate_user(certificate: Mapping[str, Any] | None) -> UserInfo | None:
    """Return the user of a client certificate, with its organizations as the groups."""
    parts = [part for group in (certificate or {}).get("subject", ()) for part in group]
    names = [value for key, value in parts if key == "commonName"]
    if not names:
        return None
    groups = tuple(value for key, value in parts if key == "organizationName")
    return UserInfo(username=names[-1], groups=(*groups, "system:authenticated"))
