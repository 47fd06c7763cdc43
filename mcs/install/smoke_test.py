"""Smoke test for an installation: runs a small pod from each cluster in another cluster."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Final

from mcs.deployment.workloads import (
    POD_PLACEMENT,
    RESTRICTED_CONTAINER_CONTEXT,
    RESTRICTED_POD_CONTEXT,
)
from mcs.errors import AlreadyExists, Forbidden, NotReady
from mcs.install.removal import delete_and_wait
from mcs.install.rollouts import diagnose_pod
from mcs.install.sites import InstallationSite, build_namespace
from mcs.install.waiting import DEFAULT_TIMEOUT_S, InstallProgress, poll_until_ready
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import CLAIMS, NAMESPACES, PODS, Metadata
from mcs.kubernetes.pod_state import PROXY_STATES, get_pod_state
from mcs.kubernetes.pods.service_meshes import NO_MESH_ANNOTATIONS, NO_MESH_LABELS
from mcs.names import OPEN_NAMESPACE, Keys, format_virtual_node_name
from mcs.settings import SOURCE, TARGET

NAMESPACE: Final = "mcs-test"
_POD: Final = "hello"
_TIMEOUT_S: Final = 120.0
_CLEANUP_TIMEOUT_S: Final = 60.0


async def run_test_pods(
    sites: Sequence[InstallationSite], images: Mapping[str, str], progress: InstallProgress
) -> None:
    """Run a test pod from each cluster in the cluster that follows it in `sites`, then clean up.

    `images` has the image of mcs by cluster name. A pod uses the image that its target can pull.

    Raises:
        NotReady: A pod did not run in its target. The message gives the reason.
    """
    ring = [*sites, *sites]
    pairs = [
        (source, next(each for each in ring[number + 1 :] if TARGET in each.roles))
        for number, source in enumerate(sites)
        if SOURCE in source.roles and any(TARGET in each.roles for each in sites)
    ]
    opened = build_namespace(NAMESPACE, labels=dict(OPEN_NAMESPACE))
    try:
        await asyncio.gather(*(site.apply([opened]) for site in sites))
        async with asyncio.TaskGroup() as tasks:
            for source, target in pairs:
                tasks.create_task(_run_pod(source, target, images[target.name], progress))
    finally:
        # Ignore a timeout of the cleanup, because that exception would replace the error of a
        # failed test pod. `mcs uninstall` later removes or reports any leftover objects.
        with suppress(NotReady):
            await _clean_up(sites, progress)


async def _clean_up(sites: Sequence[InstallationSite], progress: InstallProgress) -> None:
    """Delete the test pods, and then their namespaces.

    The order matters, because an agent may not release a pod once its namespace is gone.
    """
    pods = [PODS.type(metadata=Metadata(name=_POD, namespace=NAMESPACE))]
    limit_s = _CLEANUP_TIMEOUT_S
    await asyncio.gather(
        *(delete_and_wait(site, PODS, pods, progress, limit_s=limit_s) for site in sites)
    )
    await asyncio.gather(*(remove_test_namespace(site, progress, limit_s) for site in sites))


async def remove_test_namespace(
    site: InstallationSite, progress: InstallProgress, limit_s: float = DEFAULT_TIMEOUT_S
) -> None:
    """Delete the namespace of the test pods. If it has claims, only close it to other clusters."""
    if (await site.api.list(CLAIMS, namespace=NAMESPACE)).items:
        await site.apply([build_namespace(NAMESPACE)])
        progress.warn(f"Kept namespace {NAMESPACE} in {site.name}, because it has volume claims")
        return
    namespace = NAMESPACES.type(metadata=Metadata(name=NAMESPACE))
    await delete_and_wait(site, NAMESPACES, [namespace], progress, limit_s=limit_s)


async def _run_pod(
    source: InstallationSite, target: InstallationSite, image: str, progress: InstallProgress
) -> None:
    """Create a pod in `source`, and wait until it has succeeded in `target`."""

    async def try_create() -> str:
        """Try to create the proxy, and return the reason if the cluster is not ready for it."""
        try:
            pod = await source.api.create(
                PODS, _build_test_pod(source, target.name, image), namespace=NAMESPACE
            )
        except (AlreadyExists, Forbidden) as error:
            # A new namespace rejects pods until its default ServiceAccount exists.
            return error.message
        if get_pod_state(pod, Keys(source.domain)) in PROXY_STATES:
            return ""
        await delete_and_wait(source, PODS, [pod], progress)
        return "the API server does not call the webhook of mcs"

    async def poll_completion() -> str:
        pod = await source.api.get(PODS, _POD, namespace=NAMESPACE)
        phase, node = pod.status.phase, pod.spec.node_name or ""
        # A local pod is bound to a real node instead of a virtual node.
        is_local = source is target and node
        if phase == "Succeeded" and (is_local or node == format_virtual_node_name(target.name)):
            return ""
        if phase in {"Succeeded", "Failed"}:
            raise NotReady(
                f"the test pod from {source.name} should have succeeded in {target.name}, but it "
                f"has phase {phase} on {node or 'no node'}"
            )
        reason = await diagnose_pod(target, pod)
        return f"the test pod for {target.name} is {phase}{f': {reason}' if reason else ''}"

    await poll_until_ready(progress, source.name, try_create, _TIMEOUT_S)
    await poll_until_ready(progress, source.name, poll_completion, _TIMEOUT_S)
    progress.done(f"A test pod from {source.name} ran in {target.name}")


def _build_test_pod(source: InstallationSite, target: str, image: str) -> Json:
    """Build a pod that runs `mcs --version`, because every cluster has the mcs image."""
    keys = Keys(source.domain)
    # Quotas and common admission policies, such as the safeguards of AKS, require resources and
    # probes. The pod ends before its probes start.
    probe = {"exec": {"command": ["mcs", "--version"]}, "initialDelaySeconds": int(_TIMEOUT_S)}
    container: Json = {
        "name": "mcs",
        "image": image,
        "args": ["--version"],
        "resources": {
            "requests": {"cpu": "10m", "memory": "32Mi"},
            "limits": {"cpu": "1", "memory": "256Mi"},
        },
        "livenessProbe": probe,
        "readinessProbe": probe,
        "securityContext": RESTRICTED_CONTAINER_CONTEXT | {"readOnlyRootFilesystem": True},
    }
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": _POD,
            # A mesh sidecar would keep the pod in its source, or prevent it from completing.
            "labels": NO_MESH_LABELS,
            "annotations": {
                keys.elect_annotation: "",
                keys.clustername_annotation: target,
                **NO_MESH_ANNOTATIONS,
            },
        },
        "spec": {
            "restartPolicy": "Never",
            "nodeSelector": POD_PLACEMENT["nodeSelector"],
            "securityContext": RESTRICTED_POD_CONTEXT,
            "containers": [container],
        },
    }
