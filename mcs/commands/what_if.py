"""`mcs what-if`: simulates past pods with another policy, capacity or load."""

from __future__ import annotations

from typing import Any

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.options import (
    SINCE_HELP,
    format_help_epilog,
    is_on_command_line,
    option_with_env_var,
    pop_log_source,
    reading_options,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option
from mcs.commands.cli_support.policy_options import build_sharing_options
from mcs.commands.cli_support.workloads import load_option, load_workload, scheduling_options


@click.command(
    "what-if",
    epilog=format_help_epilog(
        ("mcs what-if --since 2d", "compare the simulation with reality"),
        ("mcs what-if --since 2d --policy binpack --policy spread", ""),
        ("mcs what-if --without gpu-east --add gpu-west=20", "change the clusters' nodes"),
        ("mcs what-if --since 2d --until 1d --load 1.5", "yesterday, with 50% more load"),
        ("mcs what-if --weight prod-a=3 --weight prod-b/ml=2", "try other weights"),
        ("mcs what-if --log /backup/mcs --since 30d", "from an exported event log"),
        notes="For help with reading the results, see docs/observability/capacity-planning.md.",
    ),
)
@click.argument("workload", nargs=-1, metavar="")
@option_with_env_var("--since TIME", default="1d", help=SINCE_HELP)
@option_with_env_var("--until TIME", help="End time, in the same format as --since. Default: now.")
@option_with_env_var(
    "--policy TEXT",
    "policies",
    multiple=True,
    help="Placement policy to simulate. May be repeated. Default: as recorded in the event "
    "log, or else auto.",
)
@option_with_env_var(
    "--without CLUSTER",
    multiple=True,
    help="Remove all nodes of this cluster. May be repeated.",
    shell_complete=name_completion.clusters,
)
@option_with_env_var(
    "--add CLUSTER=N",
    "added",
    multiple=True,
    help="Add N nodes to a cluster, modeled on its existing nodes. May be repeated.",
)
@load_option
@scheduling_options
@build_sharing_options(
    ". Default: on with --weight, and otherwise as recorded.",
    ". Other teams keep their recorded weights.",
    envvar=None,
)
@option_with_env_var(
    "--clusters N",
    type=click.IntRange(1, 1000),
    default=None,
    hidden=True,
    help="Number of clusters over which the nodes of a trace are distributed.",
)
@output_option()
@reading_options
def what_if(
    *,
    workload: tuple[str, ...],
    since: str,
    until: str,
    policies: tuple[str, ...],
    without: tuple[str, ...],
    added: tuple[str, ...],
    load: float,
    target_scheduler: str | None,
    reserve_after_s: int | None,
    fair_sharing: bool | None,
    weights: tuple[str, ...],
    clusters: int | None,
    output: str,
    **options: Any,
) -> None:
    """Simulate how your past pods would run with another policy, capacity or load.

    The simulation uses the real scheduler code, and takes each pod's run time from the event log.
    To check the simulation against what really happened, run the command without options. The event
    log and the clusters are not changed.

    To simulate a synthetic workload or pods from a CSV file, use `mcs estimate`.
    """
    from mcs.commands.cli_support.output import create_console, echo_data
    from mcs.commands.cli_support.progress import QueryProgressDisplay
    from mcs.commands.cli_support.queries import run_query, validate_point_in_time_options
    from mcs.planning.what_if.report import render_what_if_report
    from mcs.query.what_if import WhatIfScenarios, simulate_workload

    if workload and (is_on_command_line("since") or is_on_command_line("until")):
        raise click.UsageError("--since and --until apply only to the log, not to a trace or model")
    if is_on_command_line("clusters") and not workload:
        raise click.UsageError("--clusters applies only to a trace or model, not to the log")
    alternatives = WhatIfScenarios.from_options(
        policies=policies,
        without=without,
        add=added,
        load=load,
        target_scheduler=target_scheduler or "",
        reserve_after_s=reserve_after_s,
        fair_sharing=fair_sharing,
        weights=weights,
    )
    source = pop_log_source(options)
    with QueryProgressDisplay() as progress:
        if workload:
            trace = load_workload(workload, clusters=clusters)
            answer = simulate_workload(trace, alternatives, progress)
        else:
            validate_point_in_time_options(since, until)
            period = run_query(source, lambda history: history.record(since, until))
            answer = period.what_if(alternatives, progress)
    if output in DATA_FORMATS:
        echo_data(answer, output)
    else:
        create_console().print(render_what_if_report(answer))
