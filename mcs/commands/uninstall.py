"""`mcs uninstall`: removes mcs from clusters."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence

import click

from mcs.commands.cli_support.install_options import (
    contexts_argument,
    nats_dir_option,
)
from mcs.commands.cli_support.messages import print_warning
from mcs.commands.cli_support.nats_members import remove_nats_members, resolve_credentials_folder
from mcs.commands.cli_support.options import (
    format_help_epilog,
)


@click.command(
    epilog=format_help_epilog(
        ("mcs uninstall kind-c1 kind-c2", ""),
        notes="To remove a cluster that no longer exists, use `mcs cluster remove`.",
    )
)
@click.option(
    "--delete-pods",
    is_flag=True,
    help="Delete the pods that depend on mcs, which are remote pods from or in these clusters, "
    "and pods that wait for a cluster. Their replacements run locally. Without this option, "
    "the command fails if any of these pods exist, or if a claim has its data in another "
    "cluster. Claims and their data are never deleted.",
)
@nats_dir_option
@contexts_argument
def uninstall(*, clusters: tuple[str, ...], nats_dir: str, delete_pods: bool) -> None:
    """Remove mcs and its objects from clusters, but keep your volumes.

    `mcs install` normally deploys NATS in one cluster. Uninstalling mcs from that cluster also
    deletes NATS, the event log and all credentials. If you uninstall mcs from any other cluster,
    the remaining clusters keep working, as long as one of them runs a scheduler.
    """
    from mcs.commands.cli_support.progress import InstallProgressDisplay
    from mcs.errors import ClusterError, LogError, NotReady
    from mcs.install import uninstall as removal
    from mcs.install.members import find_taken_names

    folder = resolve_credentials_folder(nats_dir)
    with InstallProgressDisplay() as steps:
        uninstalled = asyncio.run(
            removal.uninstall(clusters, folder, steps, delete_pods=delete_pods)
        )
    if uninstalled and folder.exists():
        try:
            taken = asyncio.run(find_taken_names(uninstalled, folder))
            leaving = sorted(uninstalled.keys() - taken)
            asyncio.run(_remove_from_federation(leaving, str(folder.path)))
        except (LogError, ClusterError) as error:
            names = ", ".join(uninstalled)
            raise NotReady(
                f"mcs was uninstalled from {names}, but the log could not be updated: {error}\n"
                "Run this command again when NATS is available. If NATS is permanently lost, "
                f"uninstall the other clusters too, and delete {folder.path}"
            ) from error
        for name in sorted(taken):
            print_warning(
                f"the name {name} belongs to another cluster, which stays in the federation and "
                "keeps its credentials. If that cluster is permanently gone, run "
                f"`mcs cluster remove {name}` and `mcs nats remove {name}`"
            )
        if leaving:
            remove_nats_members(str(folder.path), "cluster", leaving)


async def _remove_from_federation(clusters: Sequence[str], nats_dir: str) -> None:
    """Remove clusters from the federation, so that the scheduler releases their pods."""
    from mcs.app.log_source import LogSource
    from mcs.app.operator_commands import send_operator_command
    from mcs.query.errors import NotInLog

    for name in clusters:
        # The cluster may never have joined.
        with contextlib.suppress(NotInLog):
            click.echo(await send_operator_command(LogSource(nats_dir=nats_dir), "remove", name))
