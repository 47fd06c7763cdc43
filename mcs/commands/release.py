"""`mcs release`: finishes the deletion of a pod whose target is unreachable."""

from __future__ import annotations

import asyncio
from typing import Any

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.options import (
    by_option,
    epilog,
    log_source,
    nats_options,
)


@click.command(
    epilog=epilog(
        ("mcs release c1/default/step-3", ""),
        notes="`mcs status` lists the pods that need it.",
    )
)
@nats_options
@by_option
@click.argument("pod", metavar="CLUSTER/NS/POD", shell_complete=name_completion.deleted_pods)
def release(*, pod: str, by: str, **options: Any) -> None:
    """Finish the deletion of a pod without waiting for its delegate.

    For a pod that hangs in Terminating because the cluster where it runs does not answer. When that
    cluster returns, its agent deletes the delegate.
    """
    from mcs.app.operator_commands import send_command

    parts = pod.split("/")
    if len(parts) != 3 or not all(parts):
        raise click.BadParameter(
            f"{pod!r} is not a pod: use CLUSTER/NAMESPACE/NAME, such as c1/default/step-3"
        )
    cluster, namespace, name = parts
    source = log_source(options)
    sending = send_command(source, "release", cluster, namespace=namespace, name=name, by=by)
    click.echo(asyncio.run(sending))
