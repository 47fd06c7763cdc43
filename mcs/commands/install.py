"""``mcs install`` and ``mcs uninstall``."""

from __future__ import annotations

import asyncio
import contextlib
import shlex
from collections.abc import Sequence

import click

from mcs.commands.manifests import image_option, replicas_option
from mcs.commands.nats import folder_of, nats_dir_option, remove_members
from mcs.commands.object_text import NAMESPACE
from mcs.commands.options import Unknown, epilog, option

_clusters = click.argument("clusters", metavar="CONTEXT…", nargs=-1, required=True)


@click.command(
    epilog=epilog(
        ("mcs install kind-c1 kind-c2", ""),
        ("mcs install kind-c1 kind-c2 --open-namespace default", "whose pods may run in both"),
        ("mcs install gpu=arn:aws:eks:eu-west-1:1:cluster/g c1", "called gpu and c1"),
        ("mcs install kind-c1 kind-c2 --dry-run", ""),
        notes="Call it again to add a cluster, to repair an installation, and to upgrade it. "
        "Namespaces that do not exist are created.",
    )
)
@image_option
@replicas_option
@option(
    "--open-namespace NAME",
    "namespaces",
    type=NAMESPACE,
    multiple=True,
    help="Let pods of this namespace run in the same namespace of all these clusters (repeatable).",
)
@option(
    "--ui",
    is_flag=True,
    help="Also run `mcs ui` beside the scheduler, for all who may forward ports there. It stays "
    "when you install again.",
)
@nats_dir_option
@click.option("--dry-run", is_flag=True, help="Print the YAML, without Secrets; change nothing.")
@_clusters
def install(
    *,
    clusters: tuple[str, ...],
    image: str,
    replicas: int,
    namespaces: tuple[str, ...],
    ui: bool,
    nats_dir: str,
    dry_run: bool,
) -> None:
    """Install mcs in clusters, and join them.

    CONTEXT is one of your kubeconfig, or NAME=CONTEXT to call the cluster NAME. The first cluster
    also gets the scheduler, and NATS unless --nats-dir has the credentials of another server. At
    the end, a small pod of each cluster runs in the next one.
    """
    from mcs.commands.progress import StepDisplay
    from mcs.install import install as installation
    from mcs.install.plan import InstallOptions

    options = InstallOptions(
        clusters=clusters, image=image, replicas=replicas, open=namespaces, ui=ui
    )
    folder = folder_of(nats_dir)
    if dry_run:
        click.echo(asyncio.run(installation.dry_run(options, folder)), nl=False)
        return
    with StepDisplay() as steps:
        asyncio.run(installation.install(options, folder, steps))
    click.echo(f"Keep a copy of {folder.path}: it has the credentials of this federation.")
    command = ["mcs", "ui", *(["--nats-dir", nats_dir] if nats_dir else [])]
    click.echo(f"To see it in a browser: {shlex.join(command)}")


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
@_clusters
def uninstall(*, clusters: tuple[str, ...], nats_dir: str, delete_pods: bool) -> None:
    """Remove mcs, and all that it made, from clusters.

    With the cluster that has NATS, the log and all credentials are deleted. Other clusters stay
    together when some leave.
    """
    from mcs.commands.progress import StepDisplay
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
    from mcs.commands import operator_command

    for name in clusters:
        with contextlib.suppress(Unknown):  # it never joined
            click.echo(await operator_command.append(LogSource(nats_dir=nats_dir), "remove", name))
