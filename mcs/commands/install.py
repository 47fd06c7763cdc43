"""`mcs install`: installs mcs in clusters, and joins them to a federation."""

from __future__ import annotations

import asyncio
import shlex

import click

from mcs.commands.cli_support.install_options import (
    contexts_argument,
    image_option,
    nats_dir_option,
    replicas_option,
)
from mcs.commands.cli_support.nats_members import folder_of
from mcs.commands.cli_support.option_types import NAMESPACE
from mcs.commands.cli_support.options import epilog, option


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
@contexts_argument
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
    from mcs.commands.cli_support.progress import StepDisplay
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
