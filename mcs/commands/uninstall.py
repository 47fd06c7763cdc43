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
from mcs.commands.cli_support.nats_members import folder_of, remove_members
from mcs.commands.cli_support.options import (
    epilog,
)


@click.command(
    epilog=epilog(
        ("mcs uninstall kind-c1 kind-c2", ""),
        notes="To remove a cluster that no longer exists: mcs cluster remove.",
    )
)
@click.option(
    "--delete-pods",
    is_flag=True,
    help="Delete elected pods; otherwise there may be none. What controllers create in their place "
    "runs in its own cluster.",
)
@nats_dir_option
@contexts_argument
def uninstall(*, clusters: tuple[str, ...], nats_dir: str, delete_pods: bool) -> None:
    """Remove mcs, and all that it made, from clusters.

    With the cluster that has NATS, the log and all credentials are deleted. Other clusters stay
    together when some leave.
    """
    from mcs.commands.cli_support.progress import StepDisplay
    from mcs.errors import ClusterError, LogError, NotReady
    from mcs.install import uninstall as removal

    folder = folder_of(nats_dir)
    with StepDisplay() as steps:
        left = asyncio.run(removal.uninstall(clusters, folder, steps, delete_pods=delete_pods))
    if left and folder.exists():
        try:
            asyncio.run(_leave(left, str(folder.path)))
        except (LogError, ClusterError) as error:
            names = ", ".join(left)
            raise NotReady(
                f"mcs is gone from {names}, but the federation does not know it: {error}\n"
                "Run this again when NATS answers. If it is gone for good, uninstall the other "
                f"clusters, too, and delete {folder.path}"
            ) from error
        remove_members(str(folder.path), "cluster", left)


async def _leave(clusters: Sequence[str], nats_dir: str) -> None:
    """Have the scheduler release the pods of removed clusters, and those placed there."""
    from mcs.app.log_source import LogSource
    from mcs.app.operator_commands import send_command
    from mcs.query.errors import NotInLog

    for name in clusters:
        # The cluster may never have joined.
        with contextlib.suppress(NotInLog):
            click.echo(await send_command(LogSource(nats_dir=nats_dir), "remove", name))
