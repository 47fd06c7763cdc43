"""Lookup of the Kubernetes user name of this process, which works with any kind of credentials.

Admission policies allow only this user to modify virtual nodes.
"""

from __future__ import annotations

from typing import Final

from mcs.errors import Busy, Unreachable
from mcs.kubernetes.kinds import CamelCaseStruct, Kind, Object, UserInfo
from mcs.ports import Clock, Cluster
from mcs.runtime.retry import retry

RETRY_S: Final = 2.0


class _ReviewStatus(CamelCaseStruct, frozen=True, kw_only=True):
    user_info: UserInfo = UserInfo()


class SelfSubjectReview(Object, frozen=True, kw_only=True):
    """A SelfSubjectReview (`authentication.k8s.io/v1`), which every user may create."""

    status: _ReviewStatus = _ReviewStatus()


SELF_SUBJECT_REVIEWS: Final = Kind(
    SelfSubjectReview,
    "SelfSubjectReview",
    "selfsubjectreviews",
    api="authentication.k8s.io/v1",
    namespaced=False,
)


async def fetch_own_username(cluster: Cluster, clock: Clock) -> str:
    """Return the user name of this process, retrying while the API server is unavailable.

    Raises:
        ClusterError: The API server refused the request.
    """
    manifest = {"apiVersion": SELF_SUBJECT_REVIEWS.api, "kind": SELF_SUBJECT_REVIEWS.name}
    review = await retry(
        lambda: cluster.create(SELF_SUBJECT_REVIEWS, manifest),
        clock,
        on=(Unreachable, Busy),
        what="cannot get this agent's user name from the API server",
        wait_s=RETRY_S,
    )
    return review.status.user_info.username
