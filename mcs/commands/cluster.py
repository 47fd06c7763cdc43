"""`mcs cluster cordon|uncordon|remove`.

Each appends one event with the operator's name; the active scheduler carries it out. Without an
active scheduler the command waits in the log.
"""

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


@click.group()
def cluster() -> None:
    """Cordon, uncordon or remove a cluster."""


@cluster.command(epilog=epilog(("mcs cluster cordon c2", "")))
@nats_options
@by_option
@click.argument("name", metavar="NAME", shell_complete=name_completion.clusters)
def cordon(*, name: str, by: str, **options: Any) -> None:
    """Place no new pods in a cluster. Running pods continue."""
    _send("cordon", name, by, options)


@cluster.command(epilog=epilog(("mcs cluster uncordon c2", "")))
@nats_options
@by_option
@click.argument("name", metavar="NAME", shell_complete=name_completion.clusters)
def uncordon(*, name: str, by: str, **options: Any) -> None:
    """Place new pods in a cordoned cluster again."""
    _send("uncordon", name, by, options)


@cluster.command(
    short_help="Remove a dead cluster and release its pods.",
    epilog=epilog(
        ("mcs cluster remove c2 --confirm-dead", ""),
        notes="If the cluster returns, its agent deletes what was replaced, and joins again.",
    ),
)
@nats_options
@by_option
@click.option("--confirm-dead", is_flag=True, help="Confirm that nothing runs there any more.")
@click.argument("name", metavar="NAME", shell_complete=name_completion.clusters)
def remove(*, name: str, by: str, confirm_dead: bool, **options: Any) -> None:
    """Remove a dead cluster from the federation. This cannot be undone.

    Pods placed in it are released: their controllers replace them in other clusters. Pods created
    in it are deleted in the clusters where they run.
    """
    if not confirm_dead:
        raise click.UsageError(
            f"if {name} is still running, its pods will run twice. Make sure that it is dead, then "
            f"run: mcs cluster remove {name} --confirm-dead"
        )
    _send("remove", name, by, options)


def _send(verb: str, name: str, by: str, options: dict[str, Any]) -> None:
    from mcs.app.operator_commands import send_command

    click.echo(asyncio.run(send_command(log_source(options), verb, name, by=by)))
