"""`mcs why`: explains why a pod waits, or why it runs where it runs."""

from __future__ import annotations

from typing import Any

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.name_completion import source_option
from mcs.commands.cli_support.options import (
    at_option,
    epilog,
    json_option,
    log_source,
    option,
    reading_options,
)


@click.command(
    epilog=epilog(
        ("mcs why default/step-3", ""),
        ("mcs why default/step-3 --at 10m", "ten minutes ago"),
        ("mcs why default/step-3 --at dec:45", "just after decision 45"),
        ("mcs why default/step-3 --compare 7d", "what is different since then"),
    )
)
@reading_options
@source_option
@at_option
@option("--compare MOMENT", help="Also show what has changed for the pod since then, as in --at.")
@json_option
@click.argument("pod", metavar="NS/NAME", shell_complete=name_completion.pods)
def why(*, pod: str, cluster: str, at: str, compare: str, as_json: bool, **options: Any) -> None:
    """Explain why a pod waits, or runs where it runs.

    Shows the pod's events, and for each cluster whether the pod fits, with the numbers, events and
    bookings that this is based on: at its last decision, and now or --at.
    """
    from mcs.commands.cli_support.output import create_wide_output, echo_json
    from mcs.commands.cli_support.queries import check_points_in_time, run_query
    from mcs.query.events import parse_pod
    from mcs.query.why.comparison import changes_view
    from mcs.query.why.why_table import why_view

    source = log_source(options)
    parse_pod(pod)
    check_points_in_time(at, compare)
    pods = run_query(
        source, lambda history: history.explain(pod, cluster=cluster, at=at, compare=compare)
    )
    if as_json:
        echo_json([each.to_json() for each in pods])
        return
    console = create_wide_output()
    for each in pods:
        console.print(why_view(each.explanation, each.evidence))
        if each.comparison is not None:
            console.print(changes_view(each.comparison.clusters, each.comparison.since_ns))
