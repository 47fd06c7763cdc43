"""Reads one cluster for ``mcs check``."""

from __future__ import annotations

import asyncio
import datetime as dt
from collections.abc import Callable, Sequence
from typing import Any, Final

import msgspec

from mcs.deployment.manifests import build_agent_objects
from mcs.deployment.rbac import SOURCE_AND_TARGET
from mcs.deployment.task_results import build_result_objects
from mcs.deployment.workloads import DeploymentSettings
from mcs.errors import ClusterError
from mcs.install.checks.cluster_facts import ClusterFacts
from mcs.install.checks.collectors import admission, installation
from mcs.install.checks.collectors.preflight import identify
from mcs.install.checks.collectors.virtual_nodes import virtual_nodes
from mcs.kubernetes.admission.registration import find_fallback_cluster
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import NAMESPACES, Kind, Unread
from mcs.names import DEFAULT_DOMAIN, NAMESPACE_ENABLED, NAMESPACE_LABEL, Keys
from mcs.ports import Clock, Cluster

WORKFLOWS: Final = Kind(Unread, "Workflow", "workflows", api="argoproj.io/v1alpha1")

DaysLeft = Callable[[bytes], float]
"""The days until a certificate (PEM) expires."""


async def read_cluster(
    cluster: Cluster, clock: Clock, days_left: DaysLeft, known: ClusterFacts
) -> ClusterFacts:
    """``known``, with what the API server says. This changes nothing there, and raises nothing."""
    try:
        registered, version, identity = await asyncio.gather(
            admission.registration(cluster), cluster.version(), identify(cluster, clock)
        )
        known = msgspec.structs.replace(
            known,
            version=version,
            ahead_s=identity.ahead_s,
            domain=admission.domain_of(registered),
        )
        home = find_fallback_cluster(registered or {})
        wanted = build_agent_objects(
            DeploymentSettings(
                image="", namespace=known.namespace, nats="", domain=known.domain or DEFAULT_DOMAIN
            ),
            cluster=known.name if known.member else home,
            own_certificate=False,
            refuse_while_away=not home,
            roles=known.member.roles if known.member else SOURCE_AND_TARGET,
        )
        parts = await asyncio.gather(
            _installation(cluster, known, wanted, clock.now() + identity.ahead_s),
            _admission(cluster, known, wanted, registered, days_left),
            _placement(cluster, known),
        )
    except ClusterError as error:
        return msgspec.structs.replace(known, error=str(error))
    return msgspec.structs.replace(known, **{key: part[key] for part in parts for key in part})


async def workflow_namespaces(cluster: Cluster) -> frozenset[str]:
    """The namespaces with Argo Workflows."""
    try:
        found = await cluster.list(WORKFLOWS)
    except ClusterError:  # Argo is not installed, or this cluster has other problems
        return frozenset()
    return frozenset(each.metadata.namespace for each in found.items)


async def _installation(
    cluster: Cluster, known: ClusterFacts, wanted: Sequence[Json], now_s: float
) -> dict[str, Any]:
    differences, (workloads, claimed), renewed = await asyncio.gather(
        installation.differences(cluster, wanted),
        installation.workloads(cluster, known.namespace),
        installation.renewed(cluster, known.namespace),
    )
    renewed_s = dt.datetime.fromisoformat(renewed).timestamp() if renewed else None
    return {
        "differences": differences,
        "workloads": workloads,
        "claimed": claimed,
        "lease_age_s": None if renewed_s is None else now_s - renewed_s,
    }


async def _admission(
    cluster: Cluster,
    known: ClusterFacts,
    wanted: Sequence[Json],
    registered: Json | None,
    days_left: DaysLeft,
) -> dict[str, Any]:
    listed = await cluster.list(NAMESPACES)
    labels = {
        each.metadata.name: each.metadata.labels or {}
        for each in listed.items
        if each.metadata.deletion_timestamp is None
    }
    enabled = [name for name in labels if labels[name].get(NAMESPACE_LABEL) == NAMESPACE_ENABLED]
    found: dict[str, Any] = {"labels": labels}
    found["refusals"] = await admission.refusals(cluster, enabled)
    if registered is not None:
        found["webhook"] = await admission.webhook(
            cluster, registered, wanted, known.namespace, days_left
        )
    accepting = sorted({*enabled} - {*found["refusals"]})
    if accepting and known.is_source:
        keys = Keys(known.domain or DEFAULT_DOMAIN)
        found["election"] = await admission.election(cluster, accepting[0], keys)
    return found


async def _placement(cluster: Cluster, known: ClusterFacts) -> dict[str, Any]:
    nodes, missing = await asyncio.gather(
        virtual_nodes(cluster, Keys(known.domain or DEFAULT_DOMAIN)),
        installation.differences(cluster, build_result_objects([])),
    )
    # Argo Workflows itself has other definitions.
    lacking = tuple(f"{each.kind} {each.name}" for each in missing if each.missing)
    return {"virtual_nodes": nodes, "without_results": lacking}
