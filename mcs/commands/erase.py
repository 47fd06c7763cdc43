"""`mcs erase`: makes the scheduler erase all past events from the log."""

from __future__ import annotations

import asyncio
from typing import Any

import click

from mcs.commands.cli_support.options import (
    by_option,
    format_help_epilog,
    nats_options,
    pop_log_source,
)


@click.command(
    epilog=format_help_epilog(
        ("mcs export /backup/mcs", "first export any history that you must keep"),
        ("mcs erase --confirm", ""),
        notes="The event log keeps the latest status of every pod that still exists. If a pod's "
        "status contains sensitive data, delete the pod before you run this command.",
    )
)
@nats_options
@by_option
@click.option("--confirm", is_flag=True, help="Confirm that past events will be lost permanently.")
def erase(*, by: str, confirm: bool, **options: Any) -> None:
    """Erase all past events from the event log, along with old snapshots of the scheduler.

    Running pods are not affected, and `mcs verify` can still check the remaining events. Exported
    copies are not changed, so delete them yourself.
    """
    from mcs.app.operator_commands import erase_log
    from mcs.ports import Stream

    if not confirm:
        raise click.UsageError(
            "after erasing, `mcs why`, `mcs replay` and `mcs history` cannot show past "
            "events. To keep a copy, run `mcs export` first. Then run: mcs erase --confirm"
        )
    first = asyncio.run(erase_log(pop_log_source(options), by=by, on_sent=click.echo))
    click.echo(
        f"Erased. The log begins at decision {first[Stream.DECISIONS]}, "
        f"observation {first[Stream.OBSERVATIONS]}."
    )
