"""Who may use a virtual node's port: those who may use a kubelet's.

API servers come with a client certificate, others with a bearer token. The cluster's API server
says who a token belongs to, and what a user may do.
"""

from __future__ import annotations

import hashlib
from collections.abc import Mapping
from typing import Any, Final
from urllib.parse import urlsplit

from mcs.errors import ClusterError, LeadershipLost
from mcs.kubernetes.kinds import Camel, Kind, Object, UserInfo
from mcs.kubernetes.nodes.kubelet_api import node_subresource
from mcs.ports import Clock, Cluster, HttpRequest

REMEMBERED_S: Final = 30.0  # kubelets keep refusals for so long; and at most so many answers
REMEMBERED: Final = 1024
_VERBS: Final = {"GET": "get", "POST": "create", "PUT": "update", "DELETE": "delete"}


class _TokenStatus(Camel, frozen=True, kw_only=True):
    authenticated: bool = False
    user: UserInfo = UserInfo()


class TokenReview(Object, frozen=True, kw_only=True):
    """``authentication.k8s.io/v1``."""

    status: _TokenStatus = _TokenStatus()


class _AccessStatus(Camel, frozen=True, kw_only=True):
    allowed: bool = False


class SubjectAccessReview(Object, frozen=True, kw_only=True):
    """``authorization.k8s.io/v1``."""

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


class KubeletAuthorization:
    """Judges requests by the reviews of this cluster's API server."""

    def __init__(self, cluster: Cluster, clock: Clock) -> None:
        self._cluster = cluster
        self._clock = clock
        self._known: dict[tuple[str, ...], tuple[float, Any]] = {}  # until when, and the answer

    async def refusal(
        self, node: str, request: HttpRequest, certificate: Mapping[str, Any] | None
    ) -> tuple[int, str] | None:
        """The status and text with which to refuse a request to virtual node ``node``; None if it
        is allowed. ``certificate``: the client's, verified, as Python's ``ssl`` describes it.
        """
        try:
            user = _subject(certificate) or await self._bearer(request.header("authorization"))
            if user is None:
                return 401, "Unauthorized"
            verb = _VERBS.get(request.method, request.method.lower())
            subresource = node_subresource(urlsplit(request.target).path)
            if await self._allows(user, verb, node, subresource):
                return None
        except (ClusterError, LeadershipLost) as error:
            return 500, f"the API server does not say whether this is allowed: {error}"
        return 403, (
            f"Forbidden (user={user.username}, verb={verb}, resource=nodes, "
            f"subresource(s)=[{subresource}])"
        )

    async def _bearer(self, header: str) -> UserInfo | None:
        scheme, _, token = header.partition(" ")
        if scheme.lower() != "bearer" or not token:
            return None
        key = ("token", hashlib.sha256(token.encode()).hexdigest())
        if (known := self._recall(key)) is None:
            review = await self._cluster.create(
                TOKEN_REVIEWS,
                {"apiVersion": TOKEN_REVIEWS.api, "kind": "TokenReview", "spec": {"token": token}},
            )
            known = self._remember(key, review.status)
        return known.user if known.authenticated else None

    async def _allows(self, user: UserInfo, verb: str, node: str, subresource: str) -> bool:
        key = ("access", user.username, *user.groups, verb, node, subresource)
        if (known := self._recall(key)) is None:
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
            known = self._remember(key, review.status)
        return bool(known.allowed)

    def _recall(self, key: tuple[str, ...]) -> Any:
        until_s, answer = self._known.get(key, (0.0, None))
        return answer if self._clock.monotonic() < until_s else None

    def _remember(self, key: tuple[str, ...], answer: Any) -> Any:
        if len(self._known) >= REMEMBERED:
            self._known.clear()
        self._known[key] = self._clock.monotonic() + REMEMBERED_S, answer
        return answer


def _subject(certificate: Mapping[str, Any] | None) -> UserInfo | None:
    """The user that a client certificate names: common name and organisations."""
    parts = [part for group in (certificate or {}).get("subject", ()) for part in group]
    names = [value for key, value in parts if key == "commonName"]
    if not names:
        return None
    groups = tuple(value for key, value in parts if key == "organizationName")
    return UserInfo(username=names[-1], groups=(*groups, "system:authenticated"))
