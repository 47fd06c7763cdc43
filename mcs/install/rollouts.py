"""Waits until the processes of mcs run in a cluster, and explains why one does not."""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from contextlib import suppress
from typing import Final, cast

import msgspec

import mcs
from mcs.errors import ClusterError, NotReady
from mcs.install.sites import Site
from mcs.install.waiting import Steps, wait
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import PODS, Pod
from mcs.kubernetes.status.rollout import (
    DEPLOYMENTS,
    STATEFUL_SETS,
    describe_pending_rollout,
    find_pod_problem,
    select_updated_pods,
)

_WORKLOADS: Final = {kind.name: kind for kind in (DEPLOYMENTS, STATEFUL_SETS)}
_LABEL: Final = "app.kubernetes.io/name"
_NAME: Final = "Load it into the cluster's nodes, or name one that it can pull with --image"
_BUILT: Final = f"mcs:{mcs.__version__}"
_BUILD: Final = (
    f"If it is not published, build it in mcs's source: docker build --tag {_BUILT} .\n"
    f"kind clusters get it from there with --image {_BUILT}. For others, push it to a registry, "
    f"and name it there: --image REGISTRY/{_BUILT}"
)


async def wait_for_workloads(site: Site, objects: Iterable[Json], steps: Steps) -> None:
    """Wait until the Deployments and StatefulSets among ``objects`` are ready.

    Raises:
        NotReady: a pod cannot start; the message has the reason and the remedy.
    """
    for each in objects:
        if each["kind"] in _WORKLOADS:
            await _wait_for_workload(site, each, steps)


async def _wait_for_workload(site: Site, manifest: Json, steps: Steps) -> None:
    kind = _WORKLOADS[str(manifest["kind"])]
    metadata = cast(dict[str, str], manifest["metadata"])
    name, namespace = metadata["name"], metadata["namespace"]

    async def look() -> str:
        workload = await site.api.get(kind, name, namespace=namespace)
        lacks = describe_pending_rollout(workload)
        if not lacks:
            return ""
        pods = await site.api.list(PODS, namespace=namespace, labels=f"{_LABEL}={name}")
        for pod in select_updated_pods(workload, pods.items):
            if found := await explain(site, pod):
                return f"{name}: {lacks}: {found}"
        return f"{name}: {lacks}"

    await wait(steps, site.name, look)


async def explain(site: Site, pod: Pod) -> str:
    """Why a pod does not run, if there is a reason.

    Raises:
        NotReady: it will not run without help.
    """
    found = find_pod_problem(pod)
    if found is None:
        return ""
    meta = pod.metadata
    if found.is_image_error:
        image = next((each.image for each in pod.spec.containers), "")
        raise NotReady(
            f"{site.name} cannot get the image {image}: {found.text}\n"
            f"{_BUILD if image == mcs.IMAGE else _NAME}"
        )
    if found.is_crash_loop:
        command = ("--context", site.context, "-n", meta.namespace, "logs", "-p", meta.name)
        last = await last_line(site, pod, previous=True)
        raise NotReady(
            f"{site.name}: pod {meta.namespace}/{meta.name} ends again and again"
            f"{f': {last}' if last else ''}\nIts log: kubectl {shlex.join(command)}"
        )
    return found.text


async def last_line(site: Site, pod: Pod, *, previous: bool = False) -> str:
    """The last line that a pod's container has logged; of a process of mcs, its message."""
    place = PODS.path(pod.metadata.namespace, pod.metadata.name, "log")
    query = f"?tailLines=1&previous={str(previous).lower()}"
    text = b""
    with suppress(ClusterError):  # it has none
        text = await site.api.fetch(place + query, accept="*/*")
    line = text.decode(errors="replace").strip()
    try:
        return str(msgspec.json.decode(line)["message"])
    except (msgspec.DecodeError, KeyError, TypeError):
        return line
