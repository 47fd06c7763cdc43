"""Waits for the rollout of mcs in a cluster, and explains why a pod does not start."""

from __future__ import annotations

import shlex
from collections.abc import Iterable
from contextlib import suppress
from typing import Final, cast

import msgspec

import mcs
from mcs.errors import ClusterError, NotReady
from mcs.install.sites import NAMESPACE, InstallationSite
from mcs.install.waiting import InstallProgress, poll_until_ready
from mcs.kubernetes.json_data import Json
from mcs.kubernetes.kinds import EVENTS, PODS, Pod
from mcs.kubernetes.status.rollout import (
    DEPLOYMENTS,
    STATEFUL_SETS,
    describe_pending_rollout,
    find_pod_problem,
    select_updated_pods,
)
from mcs.names import RELAY_APP

_WORKLOADS: Final = {kind.name: kind for kind in (DEPLOYMENTS, STATEFUL_SETS)}
_GRACE_PERIOD_S: Final = 30.0
_LABEL: Final = "app.kubernetes.io/name"
_CUSTOM_IMAGE_REMEDY: Final = (
    "Load it into the cluster's nodes, or use --image to choose a pullable image"
)
_LOCAL_IMAGE: Final = f"mcs:{mcs.__version__}"
_BUILD_IMAGE_REMEDY: Final = (
    f"If it is not published, build it from the mcs source: docker build --tag {_LOCAL_IMAGE} .\n"
    f"For kind clusters, then pass --image {_LOCAL_IMAGE}. For other clusters, push the image to a "
    f"registry and pass --image REGISTRY/{_LOCAL_IMAGE}"
)


async def wait_for_workloads(
    site: InstallationSite, objects: Iterable[Json], progress: InstallProgress
) -> None:
    """Wait until the Deployments and StatefulSets among `objects` are ready.

    Raises:
        NotReady: A pod cannot start. The message gives the reason and a remedy.
    """
    for manifest in objects:
        if manifest["kind"] in _WORKLOADS:
            await _wait_for_workload(site, manifest, progress)


async def wait_for_replaced_pods(
    site: InstallationSite, name: str, progress: InstallProgress
) -> None:
    """Wait until the pods that a rollout of the Deployment `name` has replaced are gone.

    A rollout counts as complete while these pods are still shutting down. A pod on an unreachable
    node never finishes terminating, so the wait ends without an error after the grace period.
    """

    async def poll() -> str:
        pods = await site.api.list(PODS, namespace=NAMESPACE, labels=f"{_LABEL}={name}")
        is_stopping = any(pod.metadata.deletion_timestamp for pod in pods.items)
        return f"{name}: the previous pods are shutting down" if is_stopping else ""

    with suppress(NotReady):
        await poll_until_ready(progress, site.name, poll, _GRACE_PERIOD_S)


async def _wait_for_workload(
    site: InstallationSite, manifest: Json, progress: InstallProgress
) -> None:
    kind = _WORKLOADS[str(manifest["kind"])]
    metadata = cast(dict[str, str], manifest["metadata"])
    name, namespace = metadata["name"], metadata["namespace"]

    async def poll() -> str:
        workload = await site.api.get(kind, name, namespace=namespace)
        pending = describe_pending_rollout(workload)
        if not pending:
            return ""
        if workload.spec.paused and name == RELAY_APP:
            progress.warn(
                f"The relay in {site.name} keeps its old pods, because its rollout is paused. To "
                f"upgrade it, run: kubectl --context {shlex.quote(site.context)} -n {namespace} "
                f"rollout resume deployment {name}"
            )
            return ""
        pods = await site.api.list(PODS, namespace=namespace, labels=f"{_LABEL}={name}")
        for pod in select_updated_pods(workload, pods.items):
            if problem := await diagnose_pod(site, pod):
                return f"{name}: {pending}: {problem}"
        # A StatefulSet reports a refused pod only in an Event.
        if not pods.items and kind is STATEFUL_SETS:
            pending = await read_last_warning(site, namespace, workload.metadata.uid) or pending
        return f"{name}: {pending}"

    await poll_until_ready(progress, site.name, poll)


async def diagnose_pod(site: InstallationSite, pod: Pod) -> str:
    """Return the reason why a pod is not running yet, or an empty string if none is known.

    Raises:
        NotReady: Waiting will not help, because the image cannot be pulled or the pod keeps
            crashing.
    """
    problem = find_pod_problem(pod)
    if problem is None:
        return ""
    meta = pod.metadata
    if problem.is_image_error:
        image = next((each.image for each in pod.spec.containers), "")
        raise NotReady(
            f"{site.name} cannot get the image {image}: {problem.text}\n"
            f"{_BUILD_IMAGE_REMEDY if image == mcs.IMAGE else _CUSTOM_IMAGE_REMEDY}"
        )
    if problem.is_crash_loop:
        command = ("--context", site.context, "-n", meta.namespace, "logs", "-p", meta.name)
        last = await read_last_log_line(site, pod, previous=True)
        raise NotReady(
            f"{site.name}: pod {meta.namespace}/{meta.name} keeps crashing"
            f"{f': {last}' if last else ''}\nTo see its log: kubectl {shlex.join(command)}"
        )
    return problem.text


async def read_last_warning(site: InstallationSite, namespace: str, uid: str) -> str:
    """Return the message of an object's newest Warning Event, or an empty string."""
    with suppress(ClusterError):
        events = (await site.api.list(EVENTS, namespace=namespace)).items
        for event in sorted(
            events, key=lambda e: e.metadata.creation_timestamp or "", reverse=True
        ):
            if event.involved_object.uid == uid and event.type == "Warning":
                return event.message or ""
    return ""


async def read_last_log_line(site: InstallationSite, pod: Pod, *, previous: bool = False) -> str:
    """Return a pod's last log line, or only its `message` field if it is a JSON log line."""
    path = PODS.path(pod.metadata.namespace, pod.metadata.name, "log")
    query = f"?tailLines=1&previous={str(previous).lower()}"
    text = b""
    # The request fails if the container has no log yet.
    with suppress(ClusterError):
        text = await site.api.fetch(path + query, accept="*/*")
    line = text.decode(errors="replace").strip()
    try:
        return str(msgspec.json.decode(line)["message"])
    except (msgspec.DecodeError, KeyError, TypeError):
        return line
