"""`mcs release`: finishes the deletion of a pod whose target is unreachable."""

from __future__ import annotations

import asyncio
from typing import Any

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.options import (
    by_option,
    format_help_epilog,
    nats_options,
    pop_log_source,
)


@click.command(
    epilog=format_help_epilog(
        ("mcs release c1/default/step-3", ""),
        notes="`mcs status` lists the pods that need to be released.",
    )
)
@nats_options
@by_option
@click.argument("pod", metavar="CLUSTER/NS/POD", shell_complete=name_completion.deleted_pods)
def release(*, pod: str, by: str, **options: Any) -> None:
    """Finish the deletion of a pod without waiting for its delegate.

    Use this command if a pod is stuck in Terminating because its target cluster is unreachable.
    When the target comes back, its agent deletes the delegate.
    """
    from mcs.app.operator_commands import send_operator_command

    parts = pod.split("/")
    if len(parts) != 3 or not all(parts):
        raise click.BadParameter(
            f"{pod!r} is not a pod: use CLUSTER/NAMESPACE/NAME, such as c1/default/step-3"
        )
    cluster, namespace, name = parts
    source = pop_log_source(options)
    sending = send_operator_command(
        source, "release", cluster, namespace=namespace, name=name, by=by
    )
    click.echo(asyncio.run(sending))
