"""`mcs status`: shows the clusters and the running, waiting and stuck pods."""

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


@click.command(
    epilog=epilog(
        ("mcs status", ""),
        ("mcs status --since 1d", "what has changed since yesterday"),
        ("mcs status --forecasts", "did pods start when they were expected to?"),
        ("mcs status --json | jq .waiting", ""),
        ("mcs status --demo-dir ./mcs-demo", "after `mcs demo`"),
    )
)
@reading_options
@option(
    "--since TIME",
    envvar=None,
    help="Show what has changed since then: 10m, 2h30m or 1d ago, or RFC 3339.",
)
@option("--forecasts", is_flag=True, help="Show how often forecasts held; may take minutes.")
@json_option
def status(*, since: str, forecasts: bool, as_json: bool, **options: Any) -> None:
    """Show clusters with their free capacity, running, waiting and stuck pods.

    The state is computed from the log, as a scheduler does; no cluster is contacted.
    """
    from mcs.commands.cli_support.output import Output, echo_json
    from mcs.commands.cli_support.queries import check_points_in_time, run_query
    from mcs.commands.cli_support.status_output import print_status
    from mcs.query.forecasts import accuracy_to_json, format_accuracy
    from mcs.query.status.changes_since import changes_view

    source = log_source(options)
    if since and forecasts:
        raise click.UsageError("--forecasts looks at the whole log: leave out --since")
    check_points_in_time(since)
    if forecasts:
        accuracy = run_query(source, lambda history: history.review_forecasts())
        if as_json:
            echo_json(accuracy_to_json(accuracy))
        else:
            Output().print(format_accuracy(accuracy))
    elif since:
        changes = run_query(source, lambda history: history.changes(since))
        if as_json:
            echo_json(changes)
        else:
            Output(highlight=False).print(changes_view(changes))
    else:
        print_status(source, as_json=as_json)
