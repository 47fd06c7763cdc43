"""Removes everything that mcs made in clusters: the work of ``mcs uninstall``.

It needs neither NATS nor running agents, so it also removes a broken installation. First it deletes
the webhooks: pods that controllers create from then on are ordinary ones.
"""

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from typing import Any, Final

import msgspec

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.agent.copies.namespace_access import ROLE_BINDINGS
from mcs.deployment.kinds import derive_kind
from mcs.deployment.nats_accounts import NatsRole
from mcs.deployment.nats_server import SERVER_NAMESPACE
from mcs.errors import BadSettings, NotFound
from mcs.install.nats import find_server
from mcs.install.ownership import check_namespaces, is_left_over
from mcs.install.plan import InstallOptions, objects_of
from mcs.install.removal import delete
from mcs.install.sites import NAMESPACE, Site, namespace, open_sites
from mcs.install.trial import NAMESPACE as TRIAL
from mcs.install.waiting import Steps
from mcs.kubernetes.admission.agent_policies import COPIES_ROLE
from mcs.kubernetes.admission.policies import ADMISSION_API
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import (
    CONFIG_MAPS,
    LEASES,
    NAMESPACES,
    NETWORK_POLICIES,
    NODES,
    PODS,
    ROLES,
    SECRETS,
    SERVICES,
    Kind,
    Metadata,
    Namespace,
    Object,
    Pod,
)
from mcs.kubernetes.objects.gateway_slices import ENDPOINT_SLICES, GATEWAY_MANAGER, MANAGED_BY_LABEL
from mcs.kubernetes.objects.task_results import RESULTS_ROLE
from mcs.kubernetes.ownership import PodRole, classify_pod
from mcs.names import NAMESPACE_LABEL, PROVIDER, VIRTUAL_NODE_TAINT, Keys

_VIRTUAL: Final = f"{VIRTUAL_NODE_TAINT}={PROVIDER}"
_SHOWN: Final = 10


async def uninstall(
    clusters: Sequence[str], folder: CredentialsFolder, steps: Steps, *, delete_pods: bool
) -> list[str]:
    """Remove mcs from ``clusters``, each given as to ``install``. Returns the names of those whose
    federation goes on without them.

    ``delete_pods``: also delete elected pods; otherwise there may be none.

    Raises:
        BadSettings: there are elected pods, or workloads of others in a namespace of mcs, or
            clusters that remain use NATS in one of these.
        NotReady: an object is not deleted in time; the message names it.
        ClusterError: an API server does not answer, or refuses.
    """
    async with open_sites(clusters) as sites:
        names = {site.name for site in sites}
        server = await find_server(sites)
        members = folder.list_members() if folder.exists() else {}
        others = sorted({each.name for each in members if each.role is NatsRole.CLUSTER} - names)
        if server is not None and others:
            raise BadSettings(
                f"NATS runs in {server.name}, and {', '.join(others)} still use it: uninstall "
                "those first, or all together. If one no longer exists, remove its credentials: "
                f"mcs nats remove {others[0]}"
            )
        for site in sites:
            own = [NAMESPACE, *([SERVER_NAMESPACE] if site is server else [])]
            await check_namespaces(site, own)
        pods = {site.name: await _pods(site) for site in sites}
        if not delete_pods:
            _refuse_pods(pods)
        async with asyncio.TaskGroup() as tasks:
            for site in sites:
                tasks.create_task(_remove(site, steps))
        if server is not None:
            await _delete_namespaces(server, [SERVER_NAMESPACE], steps)
            folder.delete()
            steps.done(f"Removed NATS from {server.name}, and the credentials in {folder.path}")
            return []
        return sorted(names)


async def _pods(site: Site) -> dict[PodRole, list[Pod]]:
    """The elected pods of a cluster, its delegates, and pods of others on virtual nodes."""
    nodes = {each.metadata.name for each in (await site.api.list(NODES, labels=_VIRTUAL)).items}
    found: dict[PodRole, list[Pod]] = {each: [] for each in PodRole}
    for pod in (await site.api.list(PODS)).items:
        found[classify_pod(pod, Keys(site.domain), virtual_nodes=nodes)].append(pod)
    return found


def _refuse_pods(pods: Mapping[str, Mapping[PodRole, Sequence[Pod]]]) -> None:
    """Raise BadSettings if there are elected pods or delegates."""
    found = [
        f"{cluster} {pod.metadata.namespace}/{pod.metadata.name}"
        for cluster, by_role in pods.items()
        for pod in (*by_role[PodRole.PROXY], *by_role[PodRole.DELEGATE])
        if pod.metadata.namespace != TRIAL
    ]
    if found:
        more = f" and {len(found) - _SHOWN} more" if len(found) > _SHOWN else ""
        raise BadSettings(
            f"these pods need mcs: {', '.join(found[:_SHOWN])}{more}. Let them end, or delete "
            "them. --delete-pods deletes them all: what controllers create in their place runs in "
            "its own cluster, and pods without a controller are lost"
        )


async def _remove(site: Site, steps: Steps) -> None:
    """Remove everything but NATS from a cluster."""
    nothing = InstallOptions(clusters=(), image="")
    objects = objects_of(site, nothing, url="", scheduler=True, known=())
    admission = [each for each in objects if each["apiVersion"] == ADMISSION_API]
    await _delete_manifests(site, admission, steps)
    await _delete_namespaces(site, [NAMESPACE], steps)
    pods = await _pods(site)
    await delete(site, PODS, pods[PodRole.DELEGATE], steps)
    for kind, label in _made(Keys(site.domain)):
        found = (await site.api.list(kind, labels=label)).items
        await delete(site, kind, found, steps, grace_s=0)  # see admission_policies.nodes_policy
    for kind, name in (
        (ROLE_BINDINGS, COPIES_ROLE),
        (ROLE_BINDINGS, RESULTS_ROLE),
        (ROLES, RESULTS_ROLE),
    ):
        found = (await site.api.list(kind, fields=f"metadata.name={name}")).items
        await delete(site, kind, found, steps)
    await let_go(site)
    # No kubelet confirms the end of pods on virtual nodes.
    ends = [*pods[PodRole.PROXY], *pods[PodRole.FOREIGN]]
    await delete(site, PODS, ends, steps, grace_s=0)
    await _delete_namespaces(site, [TRIAL], steps)
    await _delete_manifests(site, objects, steps)
    opened = (await site.api.list(NAMESPACES, labels=NAMESPACE_LABEL)).items
    ours = [each.metadata.name for each in opened if await is_left_over(site, each.metadata)]
    await _delete_namespaces(site, ours, steps)
    # Applied without labels, a namespace loses those that `mcs install` set, and no others.
    names = {each.metadata.name for each in opened}
    await site.apply(map(namespace, sorted(names.difference(ours))))
    steps.done(f"Removed mcs from {site.name}")


def _made(keys: Keys) -> list[tuple[Kind[Any], str]]:
    """What agents create outside of their namespace: kinds, and a label of these objects."""
    copied = (CONFIG_MAPS, SECRETS, SERVICES, NETWORK_POLICIES)
    return [
        *((kind, keys.source) for kind in copied),
        (ENDPOINT_SLICES, f"{MANAGED_BY_LABEL}={GATEWAY_MANAGER}"),
        (LEASES, _VIRTUAL),
        (NODES, _VIRTUAL),
    ]


async def let_go(site: Site) -> None:
    """Remove the finalizer by which a proxy waits for its delegate from all pods: one may be no
    proxy any more, since its user opened its gate.
    """
    ours = Keys(site.domain).finalizer

    async def free(pod: Pod) -> None:
        kept = [each for each in pod.metadata.finalizers or () if each != ours]
        with suppress(NotFound):
            await site.api.patch(
                PODS,
                pod.metadata.name,
                {"metadata": {"uid": pod.metadata.uid, "finalizers": kept}},
                namespace=pod.metadata.namespace,
            )

    found = (await site.api.list(PODS)).items
    await asyncio.gather(*(free(pod) for pod in found if ours in (pod.metadata.finalizers or ())))


async def _delete_manifests(site: Site, manifests: Iterable[Json], steps: Steps) -> None:
    """Delete these objects; namespaces stay, and with NAMESPACE went what was in it."""
    for each in manifests:
        metadata = msgspec.convert(each["metadata"], Metadata, strict=False)
        if each["kind"] != "Namespace" and metadata.namespace != NAMESPACE:
            await delete(site, derive_kind(each), [Object(metadata=metadata)], steps)


async def _delete_namespaces(site: Site, names: Iterable[str], steps: Steps) -> None:
    found = [Namespace(metadata=Metadata(name=name)) for name in names]
    await delete(site, NAMESPACES, found, steps)
