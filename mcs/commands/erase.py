"""``mcs erase``: has the scheduler erase what the log has of the past."""

from __future__ import annotations

import asyncio
from typing import Any

import click

from mcs.commands.cli_support.options import (
    by_option,
    epilog,
    log_source,
    nats_options,
)


@click.command(
    epilog=epilog(
        ("mcs export /backup/mcs", "first, if some of it must be kept"),
        ("mcs erase --confirm", ""),
        notes="What the log has of pods that still exist is stated again: delete such a pod first, "
        "if its status is what must not be kept.",
    )
)
@nats_options
@by_option
@click.option("--confirm", is_flag=True, help="Confirm that the past may be lost for good.")
def erase(*, by: str, confirm: bool, **options: Any) -> None:
    """Erase all events up to now from the log, and the snapshots of their states.

    Pods run on, and `mcs verify` still checks what is left. Exports are not changed: delete them
    yourself.
    """
    from mcs.app.operator_commands import erase_log
    from mcs.ports import Stream

    if not confirm:
        raise click.UsageError(
            "`mcs why`, `mcs replay` and `mcs history` cannot show the past any more after this. "
            "To keep it elsewhere, run `mcs export` first. Then run: mcs erase --confirm"
        )
    first = asyncio.run(erase_log(log_source(options), by=by, on_sent=click.echo))
    click.echo(
        f"Erased. The log begins at decision {first[Stream.DECISIONS]}, "
        f"observation {first[Stream.OBSERVATIONS]}."
    )
