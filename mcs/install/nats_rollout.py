"""Applies the objects of the NATS server that `mcs install` manages, with or without a restart."""

from __future__ import annotations

import hashlib
from typing import Final, cast

import msgspec

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.deployment.nats_objects import (
    CHECKSUM_ANNOTATION,
    NATS_SERVICE,
    SERVER_POD,
    build_nats_objects,
)
from mcs.deployment.nats_server import PORT, SERVER_NAMESPACE
from mcs.deployment.values.chart import get_value
from mcs.deployment.values.trees import Values
from mcs.errors import BadSettings, ClusterError, LogError, NotFound, NotReady
from mcs.install.kept_fields import keep_changed_fields
from mcs.install.nats_reload import reload_nats
from mcs.install.nats_users import annotate_revoked_users, check_server_users
from mcs.install.rollouts import wait_for_workloads
from mcs.install.sites import InstallationSite
from mcs.install.waiting import InstallProgress, poll_until_ready
from mcs.install.workload_values import apply_nats_values
from mcs.kubernetes.json_data import Json, get_dict, get_list
from mcs.kubernetes.kinds import PODS, SERVICES
from mcs.kubernetes.platforms import Platform
from mcs.kubernetes.status.reachability import is_ready
from mcs.kubernetes.status.rollout import STATEFUL_SETS
from mcs.ports import Patch

_RELOAD_ANNOTATION: Final = "multicluster-scheduler/reloaded-config"
# If a running server has not loaded a new configuration within this time, it is restarted.
_RELOAD_ATTEMPT_S: Final = 20.0


async def plan_nats_objects(
    site: InstallationSite, *, checksum: str = "", port: int | None = None
) -> tuple[list[Json], list[str]]:
    """Return the NATS server's manifests, and messages about the manual changes that they keep."""
    service = await site.read_if_exists(SERVICES, NATS_SERVICE, SERVER_NAMESPACE)
    ports = (cast(int, each["port"]) for each in get_list(get_dict(service, "spec"), "ports"))
    fixed_user = site.platform is not Platform.OPENSHIFT or await _runs_as_fixed_user(site)
    objects = build_nats_manifests(
        site.values, checksum=checksum, port=port or next(ports, PORT), fixed_user=fixed_user
    )
    return await keep_changed_fields(site, objects)


def build_nats_manifests(
    values: Values, *, port: int, checksum: str = "", fixed_user: bool = True
) -> list[Json]:
    """Build the objects of the NATS server with the values under `natsServer`."""
    fixed_user = fixed_user and not get_value(values, "natsServer.openshift")
    objects = build_nats_objects(exposed=True, checksum=checksum, port=port, fixed_user=fixed_user)
    apply_nats_values(values, objects[-1])
    return objects


async def _runs_as_fixed_user(site: InstallationSite) -> bool:
    """Return whether the installed NATS server runs with an explicit `runAsUser`.

    That user owns the files on the server's volume, so an upgrade must keep the ID.
    """
    try:
        server = await site.api.get(STATEFUL_SETS, NATS_SERVICE, namespace=SERVER_NAMESPACE)
    except NotFound:
        return False
    context = get_dict(server.spec.template.spec, "securityContext")
    return "runAsUser" in context and server.status.replicas >= server.spec.replicas


async def apply_nats_server(
    site: InstallationSite,
    folder: CredentialsFolder,
    progress: InstallProgress,
    *,
    postpone_restart: bool = False,
) -> None:
    """Apply the server's objects and the configuration in `folder`, and wait until it is ready.

    With `postpone_restart`, the server's pod is not replaced if it is ready and can load the
    configuration while it runs.
    """
    checksum = _compute_checksum(folder)
    (*objects, server), _ = await plan_nats_objects(site, checksum=checksum)
    revoked = await check_server_users(site, folder)
    await site.apply([annotate_revoked_users(folder.read_server_secret(), revoked), *objects])
    if (
        postpone_restart
        and await is_restart_pending(site, folder)
        and await _try_to_reload(site, folder, checksum, progress)
    ):
        return
    await site.apply([server])
    await wait_for_workloads(site, [server], progress)


async def is_restart_pending(site: InstallationSite, folder: CredentialsFolder) -> bool:
    """Return whether `apply_nats_server` would change the spec of the server's StatefulSet."""
    (*_, server), _ = await plan_nats_objects(site, checksum=_compute_checksum(folder))
    wanted = await site.api.patch(
        STATEFUL_SETS,
        NATS_SERVICE,
        server,
        namespace=SERVER_NAMESPACE,
        type=Patch.APPLY,
        dry_run=True,
    )
    stored = await site.read_if_exists(STATEFUL_SETS, NATS_SERVICE, SERVER_NAMESPACE)
    return wanted.metadata.generation != get_dict(stored, "metadata").get("generation")


async def wait_for_reload(
    folder: CredentialsFolder, progress: InstallProgress, limit_s: float = 60.0
) -> None:
    """Wait until the NATS server accepts exactly the members in the credentials folder.

    Raises:
        NotReady: The server has not loaded the new configuration in time.
    """

    async def poll() -> str:
        try:
            await reload_nats(folder)
        except (BadSettings, LogError) as error:
            return str(error)
        return ""

    await poll_until_ready(progress, "NATS", poll, limit_s)


async def _try_to_reload(
    site: InstallationSite, folder: CredentialsFolder, checksum: str, progress: InstallProgress
) -> bool:
    """Make a running server load its updated Secret, and return whether that succeeded."""
    try:
        pod = await site.api.get(PODS, SERVER_POD, namespace=SERVER_NAMESPACE)
        if not is_ready(pod) or pod.metadata.deletion_timestamp:
            return False
        if (pod.metadata.annotations or {}).get(CHECKSUM_ANNOTATION) != checksum:
            # The kubelet updates a pod's Secret volumes every minute, or when the pod changes.
            change = {"metadata": {"annotations": {_RELOAD_ANNOTATION: checksum}}}
            await site.api.patch(PODS, SERVER_POD, change, namespace=SERVER_NAMESPACE)
            await wait_for_reload(folder, progress, _RELOAD_ATTEMPT_S)
    except (ClusterError, NotReady):
        return False
    return True


def _compute_checksum(folder: CredentialsFolder) -> str:
    secret = msgspec.json.encode(folder.read_server_secret(), order="sorted")
    return hashlib.sha256(secret).hexdigest()
