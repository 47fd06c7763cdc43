"""`mcs usage`: reports the resources that elected pods requested during a period."""

from __future__ import annotations

from typing import Any

import click

from mcs.commands.cli_support.options import (
    SINCE_HELP,
    format_help_epilog,
    option_with_env_var,
    pop_log_source,
    reading_options,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option

GROUP_FIELDS = ("source", "namespace", "user", "target")


@click.command(
    epilog=format_help_epilog(
        ("mcs usage --since 1d", "by source and target"),
        ("mcs usage --by namespace,user", ""),
        ("mcs usage --since 2026-11 --until 2026-12 -o csv", "all of November"),
        ("mcs usage --log /backup/mcs --since 30d -o json", "from an export"),
    )
)
@option_with_env_var("--since TIME", default="1d", help=SINCE_HELP)
@option_with_env_var(
    "--until TIME",
    help="End time, in the same format as --since. A date means the start of that day. "
    "Default: now.",
)
@option_with_env_var(
    "--by FIELDS",
    default="source,target",
    help="Fields to group by, separated by commas: source, namespace, user or target.",
)
@output_option("table", "csv", "json", "yaml", flags=("json", "csv"), envvar="MCS_OUTPUT")
@reading_options
def usage(*, since: str, until: str, by: str, output: str, **options: Any) -> None:
    """Report the core, memory and accelerator hours of elected pods.

    Usage is based on a pod's requests, from its placement until it ends. The totals depend only on
    the event log, so everyone who reads the same export gets the same result. To confirm that two
    reports used the same event log, pass the printed checkpoint to `mcs verify --expect`.
    """
    from mcs.commands.cli_support.output import create_console, echo_data
    from mcs.commands.cli_support.queries import run_query, validate_point_in_time_options
    from mcs.query.status.status_table import format_checkpoint_line
    from mcs.query.usage_output import encode_usage_csv, format_usage, usage_to_json

    fields = tuple(dict.fromkeys(each.strip().lower() for each in by.split(",")))
    if invalid := [each for each in fields if each not in GROUP_FIELDS]:
        raise click.UsageError(
            f"cannot group usage with --by {invalid[0]!r}: use one or more of "
            f"{', '.join(GROUP_FIELDS)}"
        )
    source = pop_log_source(options)
    validate_point_in_time_options(since, until)
    report = run_query(source, lambda history: history.usage(since, until, by=fields))
    if output in DATA_FORMATS:
        echo_data(usage_to_json(report), output)
    elif output == "csv":
        click.echo(encode_usage_csv(report, fields), nl=False)
    else:
        console = create_console()
        console.print(format_usage(report, fields, console.width), crop=False)
        console.print(format_checkpoint_line(report.checkpoint), soft_wrap=True)
