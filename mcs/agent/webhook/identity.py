"""The user name that this process has in a cluster, with any kind of credentials.

Admission policies allow only this user to write to virtual nodes.
"""

from __future__ import annotations

from typing import Final

from mcs.errors import Busy, Unreachable
from mcs.kubernetes.kinds import Camel, Kind, Object, UserInfo
from mcs.ports import Clock, Cluster
from mcs.runtime.retry import retry

RETRY_S: Final = 2.0


class _ReviewStatus(Camel, frozen=True, kw_only=True):
    user_info: UserInfo = UserInfo()


class SelfSubjectReview(Object, frozen=True, kw_only=True):
    """``authentication.k8s.io/v1``; every user may create one."""

    status: _ReviewStatus = _ReviewStatus()


REVIEWS: Final = Kind(
    SelfSubjectReview,
    "SelfSubjectReview",
    "selfsubjectreviews",
    api="authentication.k8s.io/v1",
    namespaced=False,
)


async def whoami(cluster: Cluster, clock: Clock) -> str:
    """The user name of this process in ``cluster``; retries until the API server answers.

    Raises:
        ClusterError: it answers with an error.
    """
    manifest = {"apiVersion": REVIEWS.api, "kind": REVIEWS.name}
    review = await retry(
        lambda: cluster.create(REVIEWS, manifest),
        clock,
        on=(Unreachable, Busy),
        what="asking the API server for this agent's user name",
        wait_s=RETRY_S,
    )
    return review.status.user_info.username
