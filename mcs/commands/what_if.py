"""``mcs what-if``: the same pods, decided again."""

from __future__ import annotations

from typing import Any

import click

from mcs.commands.cli_support import name_completion
from mcs.commands.cli_support.options import (
    epilog,
    json_option,
    log_source,
    option,
    reading_options,
    typed,
)
from mcs.commands.cli_support.workloads import load_option, load_workload


@click.command(
    "what-if",
    epilog=epilog(
        ("mcs what-if --since 2d", "does deciding again give what happened?"),
        ("mcs what-if --since 2d --policy binpack --policy spread", ""),
        ("mcs what-if --without gpu-east --add gpu-west=20", "other clusters"),
        ("mcs what-if --since 2d --until 1d --load 1.5", "yesterday, with half as many pods again"),
        ("mcs what-if --log /backup/mcs --since 30d", "from an exported log"),
        ("mcs what-if nodes.csv pods.csv --policy binpack", "a trace, as for `mcs estimate`"),
        notes="The meaning of each figure: docs/monitoring.md.",
    ),
)
@click.argument("workload", nargs=-1)
@option("--since TIME", default="1d", help="90s, 10m, 2h30m or 1d ago, or RFC 3339.")
@option("--until TIME", help="As --since. By default, up to now.")
@option(
    "--policy TEXT", "policies", multiple=True, help="Another placement policy; may be repeated."
)
@option(
    "--without CLUSTER",
    multiple=True,
    help="Take this cluster's nodes away; may be repeated.",
    shell_complete=name_completion.clusters,
)
@option(
    "--add CLUSTER=N",
    "added",
    multiple=True,
    help="Add N nodes to a cluster, like those that it has; may be repeated.",
)
@load_option
@option(
    "--clusters N",
    type=click.IntRange(1, 1000),
    default=4,
    help="Number of clusters over which the nodes of a trace are distributed.",
)
@json_option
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
    clusters: int,
    as_json: bool,
    **options: Any,
) -> None:
    """Decide again about the pods of the log: under another policy, with other clusters, or with
    more pods.

    The scheduler's own code decides, and each pod runs as long as it did. Without an option, the
    result should be what happened, and the command says how closely it is. Nothing is written.

    WORKLOAD is what `mcs estimate` takes: the files of a trace, or a model. It replaces the log.
    """
    from mcs.commands.cli_support.output import Output, echo_json
    from mcs.commands.cli_support.progress import QueryProgressDisplay
    from mcs.commands.cli_support.queries import check_points_in_time, run_query
    from mcs.planning.what_if.report import render_what_if_report
    from mcs.query.what_if import Alternatives, simulate_workload

    if workload and (typed("since") or typed("until")):
        raise click.UsageError("--since and --until are for the log: a trace is taken as a whole")
    if typed("clusters") and not workload:
        raise click.UsageError("--clusters is for a trace: the log has clusters of its own")
    alternatives = Alternatives.from_options(
        policies=policies, without=without, add=added, load=load
    )
    source = log_source(options)
    with QueryProgressDisplay() as progress:
        if workload:
            trace = load_workload(workload, clusters=clusters)
            answer = simulate_workload(trace, alternatives, progress)
        else:
            check_points_in_time(since, until)
            period = run_query(source, lambda history: history.record(since, until))
            answer = period.what_if(alternatives, progress)
    if as_json:
        echo_json(answer)
    else:
        Output(highlight=False).print(render_what_if_report(answer))
