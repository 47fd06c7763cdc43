"""`mcs cluster`: cordons, uncordons or removes clusters, and switches mcs off and on.

`off` and `on` use only the clusters' API servers. Each other subcommand appends one event with the
operator's name, which takes effect as soon as a scheduler is active.
"""

from __future__ import annotations

import asyncio
from typing import Any

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.options import (
    by_option,
    combine_options,
    format_help_epilog,
    nats_options,
    option_with_env_var,
    pop_log_source,
)


@click.group()
def cluster() -> None:
    """Cordon or remove clusters, or switch mcs off and on.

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
        notes="If the removed cluster comes back, its agent rejoins the federation. The agent then "
        "deletes the delegates that remain in that cluster. After a long outage, the event log "
        "might no longer have a record of those delegates. In that case, delete the delegates "
        "yourself.",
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

    mcs deletes the remote pods that ran in the dead cluster, so that their controllers create
    replacements. mcs also deletes the pods that the dead cluster had sent to other clusters.

    No claim or volume is deleted, but some PersistentVolumeClaims can become unusable. To list
    those claims first, run the command without --confirm-dead. The command then changes nothing.
    """
    from mcs.app.operator_commands import preview_cluster_removal

    if not confirm_dead:
        claims = asyncio.run(preview_cluster_removal(pop_log_source(options), name))
        raise click.UsageError(
            f"if {name} is still running, its pods will run twice. Make sure that it is dead, then "
            f"run: mcs cluster remove {name} --confirm-dead{claims}"
        )
    _send("remove", name, by, options)


_switch_options = combine_options(
    option_with_env_var(
        "--kubeconfig FILE", help="Kubeconfig file. Default: the same as for kubectl."
    ),
    option_with_env_var(
        "--namespace NAME", default="mcs-system", help="Namespace in which mcs is installed."
    ),
    click.argument("contexts", metavar="CONTEXT…", nargs=-1, required=True),
)


@cluster.command(
    short_help="Switch mcs off in an incident.",
    epilog=format_help_epilog(
        ("mcs cluster off kind-c1 kind-c2", ""),
        notes="If an agent is down, pass the contexts of all clusters. The command can then check "
        "whether a Pending pod has already started in another cluster.",
    ),
)
@_switch_options
def off(**options: Any) -> None:
    """Switch mcs off in an incident. Running pods keep running.

    mcs stops sending pods to or from the named clusters. Elected pods that are new or still Pending
    start in their source cluster, as ordinary pods. Gangs do not start, and neither do pods that
    require another cluster.

    The command needs only an administrator's kubeconfig, and works while mcs or NATS is down.
    """
    _switch(off=True, **options)


@cluster.command(epilog=format_help_epilog(("mcs cluster on kind-c1 kind-c2", "")))
@_switch_options
def on(**options: Any) -> None:
    """Switch mcs on again, so that it places new and Pending pods."""
    _switch(off=False, **options)


def _switch(**options: Any) -> None:
    from mcs.commands.cli_support.progress import InstallProgressDisplay
    from mcs.install.switch import switch_contexts

    if not all(options["contexts"]):
        raise click.UsageError("a context is empty: list them with `kubectl config get-contexts`")
    with InstallProgressDisplay() as progress:
        asyncio.run(switch_contexts(progress=progress, **options))


def _send(verb: str, name: str, by: str, options: dict[str, Any]) -> None:
    from mcs.app.operator_commands import send_operator_command

    click.echo(asyncio.run(send_operator_command(pop_log_source(options), verb, name, by=by)))
