"""`mcs history`: shows all events of one pod, with the duration of each stage."""

from __future__ import annotations

from typing import Any

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.name_completion import source_option
from mcs.commands.cli_support.options import (
    at_option,
    format_help_epilog,
    json_option,
    pop_log_source,
    reading_options,
)


@click.command(
    epilog=format_help_epilog(
        ("mcs history default/step-3", ""),
        ("mcs history default/step-3 --json | jq '.[].stages_s'", "seconds by stage"),
    )
)
@reading_options
@source_option
@at_option
@json_option
@click.argument("pod", metavar="NS/NAME", shell_complete=name_completion.pods)
def history(*, pod: str, cluster: str, at: str, as_json: bool, **options: Any) -> None:
    """Show all events of a pod with the time between them, and the duration of each stage.

    If several pods have used the same name, each pod is shown separately.
    """
    from mcs.commands.cli_support.output import create_wide_console, echo_json
    from mcs.commands.cli_support.queries import run_query, validate_point_in_time_options
    from mcs.query.events import parse_namespaced_pod_name
    from mcs.query.pods.history_table import format_pod_histories, history_to_json

    source = pop_log_source(options)
    parse_namespaced_pod_name(pod)
    validate_point_in_time_options(at)
    pods = run_query(source, lambda log: log.pod_history(pod, cluster=cluster, at=at))
    if as_json:
        echo_json([history_to_json(each) for each in pods])
    else:
        create_wide_console().print(format_pod_histories(pods))
