"""Checks a cluster before mcs is installed there."""

from __future__ import annotations

import asyncio
import datetime as dt
from collections.abc import Sequence
from typing import Final, NamedTuple, cast

from mcs.agent.webhook.identity import SELF_SUBJECT_REVIEWS
from mcs.deployment.kinds import derive_kind
from mcs.errors import ClusterError, Forbidden, NotFound
from mcs.install.checks.check import CheckResult, run_checks
from mcs.install.checks.preflight import PREFLIGHT, PreflightFacts
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import NAMESPACES, Camel, Kind, Object
from mcs.ports import Clock, Cluster

_ROLES: Final = ("ClusterRole", "Role")


class _AccessStatus(Camel, frozen=True, kw_only=True):
    allowed: bool = False


class SelfSubjectAccessReview(Object, frozen=True, kw_only=True):
    """``authorization.k8s.io/v1``; every user may create one."""

    status: _AccessStatus = _AccessStatus()


OWN_ACCESS: Final = Kind(
    SelfSubjectAccessReview,
    "SelfSubjectAccessReview",
    "selfsubjectaccessreviews",
    api="authorization.k8s.io/v1",
    namespaced=False,
)


class Identity(NamedTuple):
    """The user that the API server takes us for, and by how many seconds its clock is ahead."""

    user: str
    ahead_s: float


async def preflight(
    cluster: Cluster, clock: Clock, objects: Sequence[Json], *, context: str = ""
) -> tuple[CheckResult, ...]:
    """Check whether ``objects`` can be applied to ``cluster``, which it does not change. Raises
    nothing: an API server that does not answer is a result, too.

    ``context``: that of the kubeconfig, for the commands that resolve problems.
    """
    try:
        version, identity = await asyncio.gather(cluster.version(), identify(cluster, clock))
        denied, terminating = await asyncio.gather(
            _denied(cluster, objects), _terminating(cluster, objects)
        )
    except ClusterError as error:
        facts = PreflightFacts(context=context, error=str(error))
    else:
        facts = PreflightFacts(
            context=context,
            version=version,
            ahead_s=identity.ahead_s,
            user=identity.user,
            denied=denied,
            terminating=terminating,
        )
    return run_checks(PREFLIGHT, facts, context)


async def identify(cluster: Cluster, clock: Clock) -> Identity:
    """Ask the API server who we are, and read its clock from the answer. Raises ClusterError."""
    before_s = clock.now()
    review = await cluster.create(
        SELF_SUBJECT_REVIEWS,
        {"apiVersion": SELF_SUBJECT_REVIEWS.api, "kind": SELF_SUBJECT_REVIEWS.name},
    )
    here_s = (before_s + clock.now()) / 2
    at = review.metadata.creation_timestamp
    # Kubernetes cuts off the fraction of a second: half a second on average.
    there_s = dt.datetime.fromisoformat(at).timestamp() + 0.5 if at else here_s
    return Identity(review.status.user_info.username, there_s - here_s)


async def _denied(cluster: Cluster, objects: Sequence[Json]) -> tuple[str, ...]:
    """What we may not do of what applying the objects takes."""
    needed: dict[tuple[str, str, str, str], None] = {}
    for manifest in objects:
        kind = derive_kind(manifest)
        namespace = str(cast(Json, manifest["metadata"]).get("namespace", ""))
        # A role with rights that its creator lacks takes `escalate`, its binding `bind`.
        verbs = ("create", "patch", *(("escalate", "bind") if kind.name in _ROLES else ()))
        needed |= {(verb, kind.group, kind.plural, namespace): None for verb in verbs}
    allowed = await asyncio.gather(*(_may(cluster, *each) for each in needed))
    return tuple(
        dict.fromkeys(
            f"{verb} {plural}"
            for (verb, _, plural, _), may in zip(needed, allowed, strict=True)
            if not may
        )
    )


async def _may(cluster: Cluster, verb: str, group: str, plural: str, namespace: str) -> bool:
    asked = {"verb": verb, "group": group, "resource": plural, "namespace": namespace}
    review = await cluster.create(
        OWN_ACCESS,
        {
            "apiVersion": OWN_ACCESS.api,
            "kind": OWN_ACCESS.name,
            "spec": {"resourceAttributes": asked},
        },
    )
    return review.status.allowed


async def _terminating(cluster: Cluster, objects: Sequence[Json]) -> tuple[str, ...]:
    """The objects' namespaces that are being deleted."""
    named = {str(cast(Json, each["metadata"]).get("namespace", "")) for each in objects} - {""}

    async def is_terminating(name: str) -> bool:
        try:
            found = await cluster.get(NAMESPACES, name)
        except (NotFound, Forbidden):  # the rights that we lack are a problem of their own
            return False
        return found.metadata.deletion_timestamp is not None

    names = sorted(named)
    deleted = await asyncio.gather(*map(is_terminating, names))
    return tuple(name for name, gone in zip(names, deleted, strict=True) if gone)
