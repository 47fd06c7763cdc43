"""Collects data from a cluster before installation, and runs the preflight checks on it."""

from __future__ import annotations

import asyncio
import datetime as dt
from collections.abc import Sequence
from typing import Final, NamedTuple, cast

import msgspec

from mcs.agent.webhook.identity import SELF_SUBJECT_REVIEWS
from mcs.deployment.kinds import get_kind_of_manifest
from mcs.deployment.manifests import parse_agent_roles
from mcs.deployment.permissions import AGENT_APP
from mcs.errors import ClusterError, Forbidden, NotFound
from mcs.install.checks.check import CheckResult, run_checks
from mcs.install.checks.collectors.dry_runs import find_refused_installation_objects
from mcs.install.checks.collectors.platforms import collect_platform_facts
from mcs.install.checks.platform_facts import PlatformFacts
from mcs.install.checks.preflight import PREFLIGHT_CHECKS, PreflightFacts
from mcs.kubernetes.json_data import Json, get_dict
from mcs.kubernetes.kinds import NAMESPACES, CamelCaseStruct, Kind, Object
from mcs.kubernetes.status.rollout import ReplicatedWorkload, get_workload_env_vars
from mcs.ports import Clock, Cluster

_ROLES: Final = ("ClusterRole", "Role")


class _AccessStatus(CamelCaseStruct, frozen=True, kw_only=True):
    allowed: bool = False


class SelfSubjectAccessReview(Object, frozen=True, kw_only=True):
    """A Kubernetes request that checks whether the caller has an RBAC permission.

    Every user may create this kind of object.
    """

    status: _AccessStatus = _AccessStatus()


SELF_SUBJECT_ACCESS_REVIEWS: Final = Kind(
    SelfSubjectAccessReview,
    "SelfSubjectAccessReview",
    "selfsubjectaccessreviews",
    api="authorization.k8s.io/v1",
    namespaced=False,
)


class CallerIdentity(NamedTuple):
    """The caller's user name, and the seconds by which the API server's clock is ahead."""

    user: str
    ahead_s: float


async def run_preflight_checks(
    cluster: Cluster, clock: Clock, objects: Sequence[Json], *, context: str = ""
) -> tuple[CheckResult, ...]:
    """Check whether `objects` can be applied to a cluster, without modifying the cluster.

    An unreachable API server is reported as a failed check and not raised. `context` is the
    cluster's kubeconfig context, which appears in the suggested commands.
    """
    try:
        version, identity = await asyncio.gather(
            cluster.version(), fetch_caller_identity(cluster, clock)
        )
        denied, terminating = await asyncio.gather(
            _find_denied_permissions(cluster, objects),
            _find_terminating_namespaces(cluster, objects),
        )
    except ClusterError as error:
        facts = PreflightFacts(context=context, error=str(error))
    else:
        known = PlatformFacts(roles=_get_planned_roles(objects))
        platform = await collect_platform_facts(cluster, version, known)
        facts = PreflightFacts(
            context=context,
            version=version,
            ahead_s=identity.ahead_s,
            user=identity.user,
            denied=denied,
            terminating=terminating,
            platform_facts=platform,
            refused_objects=await find_refused_installation_objects(cluster, objects, platform),
        )
    return run_checks(PREFLIGHT_CHECKS, facts, context)


def _get_planned_roles(objects: Sequence[Json]) -> Sequence[str]:
    """Return the cluster roles, such as source and target, that the agent's manifest sets."""
    for manifest in objects:
        if manifest["kind"] == "Deployment" and get_dict(manifest, "metadata")["name"] == AGENT_APP:
            agent = msgspec.convert(manifest, ReplicatedWorkload)
            return parse_agent_roles(get_workload_env_vars(agent))
    return ()


async def fetch_caller_identity(cluster: Cluster, clock: Clock) -> CallerIdentity:
    """Request the caller's user name from the API server, and estimate its clock offset.

    Raises:
        ClusterError: The request failed.
    """
    before_s = clock.now()
    review = await cluster.create(
        SELF_SUBJECT_REVIEWS,
        {"apiVersion": SELF_SUBJECT_REVIEWS.api, "kind": SELF_SUBJECT_REVIEWS.name},
    )
    local_s = (before_s + clock.now()) / 2
    at = review.metadata.creation_timestamp
    # Kubernetes truncates timestamps to whole seconds, which loses half a second on average.
    server_s = dt.datetime.fromisoformat(at).timestamp() + 0.5 if at else local_s
    return CallerIdentity(review.status.user_info.username, server_s - local_s)


async def _find_denied_permissions(cluster: Cluster, objects: Sequence[Json]) -> tuple[str, ...]:
    """Return the permissions that the caller lacks for applying `objects`."""
    needed: dict[tuple[str, str, str, str], None] = {}
    for manifest in objects:
        kind = get_kind_of_manifest(manifest)
        namespace = str(cast(Json, manifest["metadata"]).get("namespace", ""))
        # Creating a role with permissions that the caller lacks requires `escalate`, and binding
        # that role requires `bind`.
        verbs = ("create", "patch", *(("escalate", "bind") if kind.name in _ROLES else ()))
        needed |= {(verb, kind.group, kind.plural, namespace): None for verb in verbs}
    allowed = await asyncio.gather(*(_is_allowed(cluster, *each) for each in needed))
    return tuple(
        dict.fromkeys(
            f"{verb} {plural}"
            for (verb, _, plural, _), may in zip(needed, allowed, strict=True)
            if not may
        )
    )


async def _is_allowed(cluster: Cluster, verb: str, group: str, plural: str, namespace: str) -> bool:
    attributes = {"verb": verb, "group": group, "resource": plural, "namespace": namespace}
    review = await cluster.create(
        SELF_SUBJECT_ACCESS_REVIEWS,
        {
            "apiVersion": SELF_SUBJECT_ACCESS_REVIEWS.api,
            "kind": SELF_SUBJECT_ACCESS_REVIEWS.name,
            "spec": {"resourceAttributes": attributes},
        },
    )
    return review.status.allowed


async def _find_terminating_namespaces(
    cluster: Cluster, objects: Sequence[Json]
) -> tuple[str, ...]:
    """Return the namespaces of `objects` that are being deleted."""
    named = {str(cast(Json, each["metadata"]).get("namespace", "")) for each in objects} - {""}

    async def is_terminating(name: str) -> bool:
        try:
            namespace = await cluster.get(NAMESPACES, name)
        except (NotFound, Forbidden):
            # Missing permissions are reported by a separate check.
            return False
        return namespace.metadata.deletion_timestamp is not None

    names = sorted(named)
    deleted = await asyncio.gather(*map(is_terminating, names))
    return tuple(name for name, gone in zip(names, deleted, strict=True) if gone)
