"""`mcs history`: shows all events of a pod or a workload, with the duration of each stage."""

from __future__ import annotations

from typing import Any

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.name_completion import source_option
from mcs.commands.cli_support.namespaces import namespace_option, resolve_namespace
from mcs.commands.cli_support.options import (
    at_option,
    format_help_epilog,
    pop_log_source,
    reading_options,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option
from mcs.commands.cli_support.pod_selection import whole_log_option


@click.command(
    epilog=format_help_epilog(
        ("mcs history step-3 -n default", ""),
        ("mcs history job/train -n ml", "the pods of a Job, or of its last run"),
        ("mcs history default/step-3 -o json | jq '.[].stages_s'", "seconds by stage"),
    )
)
@namespace_option()
@source_option
@at_option
@whole_log_option
@output_option()
@reading_options
@click.argument(
    "pod",
    metavar="[KIND/]NAME",
    nargs=-1,
    required=True,
    shell_complete=name_completion.pods_and_workloads,
)
def history(
    *, pod: tuple[str, ...], namespace: str, cluster: str, at: str, output: str, **options: Any
) -> None:
    """Show a timeline of a pod's events, and how long each step took.

    Name a pod as NAME, pod/NAME or NAMESPACE/NAME. For a workload such as job/NAME, the command
    shows the workload's pods.
    """
    from mcs.commands.cli_support.output import create_console, echo_data
    from mcs.commands.cli_support.queries import run_query, validate_point_in_time_options
    from mcs.query.explain_by_name import read_histories_by_name
    from mcs.query.pods.history_table import format_pod_histories, history_to_json
    from mcs.query.pods.references import parse_name_argument

    source = pop_log_source(options)
    name = parse_name_argument(pod, namespace, default_namespace=resolve_namespace(namespace))
    validate_point_in_time_options(at)
    pods = run_query(
        source,
        lambda log: read_histories_by_name(
            log.reader, name, cluster=cluster, at=at, whole_log=options["whole_log"]
        ),
    )
    if output in DATA_FORMATS:
        echo_data([history_to_json(each) for each in pods], output)
    else:
        create_console().print(format_pod_histories(pods))
