"""`mcs cluster`: cordons, uncordons or removes clusters.

Each subcommand appends one event with the operator's name, and the active scheduler carries it out.
If no scheduler is active, the event takes effect when a scheduler becomes active.
"""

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


@click.group()
def cluster() -> None:
    """Cordon, uncordon or remove clusters.

    To list the clusters, run `mcs get clusters`.
    """


@cluster.command(epilog=format_help_epilog(("mcs cluster cordon c2", "")))
@nats_options
@by_option
@click.argument("name", metavar="NAME", shell_complete=name_completion.clusters)
def cordon(*, name: str, by: str, **options: Any) -> None:
    """Stop placing new pods in a cluster. Running pods are not affected."""
    _send("cordon", name, by, options)


@cluster.command(epilog=format_help_epilog(("mcs cluster uncordon c2", "")))
@nats_options
@by_option
@click.argument("name", metavar="NAME", shell_complete=name_completion.clusters)
def uncordon(*, name: str, by: str, **options: Any) -> None:
    """Resume placing new pods in a cordoned cluster."""
    _send("uncordon", name, by, options)


@cluster.command(
    short_help="Remove a dead cluster and release its pods.",
    epilog=format_help_epilog(
        ("mcs cluster remove c2 --confirm-dead", ""),
        notes="If the cluster comes back, its agent rejoins the federation and deletes the pods "
        "that were replaced. If the cluster comes back after the event log's retention period, you "
        "might have to delete those pods yourself.",
    ),
)
@nats_options
@by_option
@click.option(
    "--confirm-dead", is_flag=True, help="Confirm that no pods are running in the cluster."
)
@click.argument("name", metavar="NAME", shell_complete=name_completion.clusters)
def remove(*, name: str, by: str, confirm_dead: bool, **options: Any) -> None:
    """Remove a dead cluster from the federation. This cannot be undone.

    Pods that were placed in the cluster are released, so that their controllers replace them in
    other clusters. Pods that were created in the cluster are deleted from their targets.
    """
    if not confirm_dead:
        raise click.UsageError(
            f"if {name} is still running, its pods will run twice. Make sure that it is dead, then "
            f"run: mcs cluster remove {name} --confirm-dead"
        )
    _send("remove", name, by, options)


def _send(verb: str, name: str, by: str, options: dict[str, Any]) -> None:
    from mcs.app.operator_commands import send_operator_command

    click.echo(asyncio.run(send_operator_command(pop_log_source(options), verb, name, by=by)))
