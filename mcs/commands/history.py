"""`mcs history`: shows all events of one pod, with the duration of each stage."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.name_completion import source_option
from mcs.commands.cli_support.namespaces import namespace_option
from mcs.commands.cli_support.options import (
    at_option,
    format_help_epilog,
    pop_log_source,
    reading_options,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option
from mcs.commands.cli_support.pod_selection import parse_pod

if TYPE_CHECKING:
    from mcs.query.history import History
    from mcs.query.pods.pod_history import PodHistory


@click.command(
    epilog=format_help_epilog(
        ("mcs history step-3 -n default", ""),
        ("mcs history default/step-3 -o json | jq '.[].stages_s'", "seconds by stage"),
    )
)
@namespace_option()
@source_option
@at_option
@output_option()
@reading_options
@click.argument("pod", metavar="POD", nargs=-1, required=True, shell_complete=name_completion.pods)
def history(
    *, pod: tuple[str, ...], namespace: str, cluster: str, at: str, output: str, **options: Any
) -> None:
    """Show all events of a pod with the time between them, and the duration of each stage.

    POD is NAME, pod/NAME or NAMESPACE/NAME. If several pods have used the same name, each pod is
    shown separately.
    """
    from mcs.commands.cli_support.output import create_console, echo_data
    from mcs.commands.cli_support.queries import run_query, validate_point_in_time_options
    from mcs.query.pods.history_table import format_pod_histories, history_to_json

    source, argument = pop_log_source(options), parse_pod(pod, namespace)
    validate_point_in_time_options(at)

    async def read(log: History) -> list[PodHistory]:
        key, *other_meanings = argument.pods
        if other_meanings:
            key = await log.find_pod(argument, cluster=cluster, at=at)
        return await log.pod_history(str(key), cluster=cluster, at=at)

    pods = run_query(source, read)
    if output in DATA_FORMATS:
        echo_data([history_to_json(each) for each in pods], output)
    else:
        create_console().print(format_pod_histories(pods))
