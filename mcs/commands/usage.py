"""``mcs usage``: what pods held over some time."""

from __future__ import annotations

from typing import Any

import click

from mcs.commands.cli_support.options import (
    epilog,
    json_option,
    log_source,
    option,
    reading_options,
)

BY = ("source", "namespace", "user", "target")


@click.command(
    epilog=epilog(
        ("mcs usage --since 1d", "what clusters lent each other"),
        ("mcs usage --by namespace,user", ""),
        ("mcs usage --log /backup/mcs --since 30d --json", "from an exported log"),
    )
)
@option("--since TIME", default="1d", help="90s, 10m, 2h30m or 1d ago, or RFC 3339.")
@option(
    "--by FIELDS",
    default="source,target",
    help="What to add up by: some of source, namespace, user and target, the cluster it ran in.",
)
@json_option
@reading_options
def usage(*, since: str, by: str, as_json: bool, **options: Any) -> None:
    """Show core, memory and GPU hours of elected pods, as requested, from placement to end.

    The sums follow from the log alone, so all who read the same export get the same ones; `mcs
    verify --expect` with the printed checkpoint shows that it was the same log.
    """
    from mcs.commands.cli_support.output import Output, echo_json
    from mcs.commands.cli_support.queries import check_points_in_time, run_query
    from mcs.query.status.status_table import checkpoint_line
    from mcs.query.usage import format_usage, usage_to_json

    fields = tuple(each.strip() for each in by.split(","))
    if wrong := [each for each in fields if each not in BY]:
        raise click.UsageError(f"--by {wrong[0]!r}: use some of {', '.join(BY)}")
    source = log_source(options)
    check_points_in_time(since)
    report = run_query(source, lambda history: history.usage(since, by=fields))
    if as_json:
        echo_json(usage_to_json(report))
        return
    console = Output()
    console.print(format_usage(report, fields))
    console.print(checkpoint_line(report.checkpoint), soft_wrap=True)
