"""Reads what mcs has installed in a cluster, and how its processes are."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Final, cast

from mcs.deployment.kinds import derive_kind
from mcs.errors import NotFound
from mcs.install.checks.cluster_facts import InstalledWorkload, ObjectDifference
from mcs.kubernetes.admission.registration import build_drift_patch
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import LEASES, PODS
from mcs.kubernetes.status import rollout
from mcs.kubernetes.status.delegate_start import describe_start_problem, has_started
from mcs.kubernetes.status.delegate_status import extract_status
from mcs.ports import Cluster
from mcs.settings import LeaseSettings

_OURS: Final = "app.kubernetes.io/part-of=mcs"
_COMPARED: Final = ("ServiceAccount", "Role", "Binding", "AdmissionPolicy", "Definition")
"""Objects of these kinds are as mcs made them; others have settings of the user."""


async def differences(cluster: Cluster, wanted: Sequence[Json]) -> tuple[ObjectDifference, ...]:
    """The objects of ``wanted`` that are missing in ``cluster`` or differ there."""
    compared = [each for each in wanted if str(each["kind"]).endswith(_COMPARED)]
    found = await asyncio.gather(*(_difference(cluster, each) for each in compared))
    return tuple(each for each in found if each is not None)


async def _difference(cluster: Cluster, wanted: Json) -> ObjectDifference | None:
    metadata = cast(dict[str, str], wanted["metadata"])
    name, namespace = metadata["name"], metadata.get("namespace", "")
    kind = derive_kind(wanted)
    try:
        actual = await cluster.read(kind, name, namespace=namespace)
    except NotFound:
        return ObjectDifference(kind.name, name, missing=True)
    return ObjectDifference(kind.name, name) if build_drift_patch(wanted, actual) else None


async def workloads(cluster: Cluster, namespace: str) -> tuple[tuple[InstalledWorkload, ...], str]:
    """The Deployments of mcs, and the name that the agent among them has in the federation."""
    deployments, pods = await asyncio.gather(
        cluster.list(rollout.DEPLOYMENTS, namespace=namespace, labels=_OURS),
        cluster.list(PODS, namespace=namespace, labels=_OURS),
    )
    problems: dict[str, str] = {}
    for pod in pods.items:
        status = extract_status(pod)
        process = (pod.metadata.labels or {}).get("app.kubernetes.io/name", "")
        if not has_started(status, deleting=pod.metadata.deletion_timestamp is not None):
            problems[process] = describe_start_problem(status) or problems.get(process, "")
    found = tuple(
        InstalledWorkload(
            name=each.metadata.name,
            wanted=each.spec.replicas,
            ready=each.status.ready_replicas,
            problem=problems.get(each.metadata.name, ""),
        )
        for each in deployments.items
    )
    names = (rollout.get_environment(each).get("MCS_CLUSTER") for each in deployments.items)
    return found, next(filter(None, names), "")


async def renewed(cluster: Cluster, namespace: str) -> str | None:
    """When an agent last renewed the Lease (RFC 3339), by the API server's clock if it tells: that
    of the agent's node may be wrong. None without a Lease.
    """
    try:
        lease = await cluster.read(LEASES, LeaseSettings().name, namespace=namespace)
    except NotFound:
        return None
    metadata, spec = cast(Json, lease["metadata"]), cast(dict[str, str], lease.get("spec") or {})
    writes = cast(list[dict[str, str]], metadata.get("managedFields") or [])
    times = [each["time"] for each in writes if "f:renewTime" in str(each.get("fieldsV1"))]
    return max(times, default=spec.get("renewTime"))
