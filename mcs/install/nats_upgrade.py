"""Restarts the NATS server at the end of an upgrade, when no old relay is left.

The relays of early releases reset new connections after about seven seconds without NATS.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import AsyncExitStack
from typing import Final

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.install.nats import connect_as_operator, connect_to_nats_host
from mcs.install.nats_rollout import apply_nats_server, is_restart_pending, wait_for_reload
from mcs.install.rollouts import wait_for_replaced_pods
from mcs.install.sites import InstallationSite
from mcs.install.waiting import InstallProgress
from mcs.names import RELAY_APP

# This is not the newest schema, because agents write an older one while the scheduler holds it.
_FIRST_SCHEMA_WITH_CURRENT_RELAY: Final = 20


async def finish_nats_upgrade(
    server: InstallationSite | None,
    upgraded: Sequence[InstallationSite],
    folder: CredentialsFolder,
    progress: InstallProgress,
) -> None:
    """Apply the postponed changes to NATS, or warn if they must wait for more relays.

    `server` is the cluster that runs NATS, or None if the command does not name that cluster.
    """
    if not folder.server_kube_context:
        return
    async with AsyncExitStack() as stack:
        server = server or await connect_to_nats_host(stack, folder)
        if not await is_restart_pending(server, folder):
            return
        pending = {site.name for site in (server, *upgraded) if _has_paused_relay(site)}
        pending |= await _find_clusters_with_old_relays(folder, [site.name for site in upgraded])
        if pending:
            progress.warn(
                f"NATS in {server.name} needs a restart, which is postponed because the relay in "
                f"{', '.join(sorted(pending))} is paused or not upgraded yet. To restart NATS, "
                "resume any paused relay, and run `mcs install` with all clusters"
            )
            return
        for site in upgraded:
            await wait_for_replaced_pods(site, RELAY_APP, progress)
        await apply_nats_server(server, folder, progress)
    await wait_for_reload(folder, progress)
    progress.done(f"Restarted NATS in {server.name}")


def _has_paused_relay(site: InstallationSite) -> bool:
    return RELAY_APP in site.deployments and site.deployments[RELAY_APP].spec.paused


async def _find_clusters_with_old_relays(
    folder: CredentialsFolder, upgraded: Collection[str]
) -> set[str]:
    """Return the other active clusters that have a relay and an agent of an early release."""
    async with connect_as_operator(folder) as history:
        members = (await history.at()).membership.members
        return {
            name
            for name, member in members.items()
            if name not in upgraded
            and member.heartbeat.relay
            and not (member.lost or member.removed)
            and await history.read_agent_schema_version(name) < _FIRST_SCHEMA_WITH_CURRENT_RELAY
        }
