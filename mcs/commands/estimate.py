"""`mcs estimate`: simulates a workload on a federation and on separate clusters."""

from __future__ import annotations

import click

from mcs.commands.cli_support.options import (
    format_help_epilog,
    is_on_command_line,
    option_with_env_var,
)
from mcs.commands.cli_support.output_formats import DATA_FORMATS, output_option
from mcs.commands.cli_support.workloads import load_option, load_workload, scheduling_options


@click.command(
    epilog=format_help_epilog(
        ("mcs estimate bursts", "waits and node savings for batch jobs"),
        ("mcs estimate steady --load 1.3", "the same clusters under more load"),
        ("mcs estimate diurnal --clusters 3 --nodes 20", "choose the size of the clusters"),
        ("mcs estimate bursts --policy binpack --policy spread", "compare placement policies"),
        ("mcs estimate bursts --pool extra=16cpu,64Gi,max=6", "clusters with an autoscaler"),
        ("mcs estimate nodes.csv pods.csv", "a trace of your own clusters"),
        notes="For help with choosing a workload and reading the results, see "
        "docs/observability/capacity-planning.md.",
    )
)
@click.argument("workload", nargs=-1, required=True)
@option_with_env_var(
    "--policy TEXT",
    "policies",
    multiple=True,
    show_default="auto",
    help="Placement policy to simulate. May be repeated.",
)
@option_with_env_var("--separate/--no-separate", default=True, hidden=True)
@option_with_env_var(
    "--clusters N",
    type=click.IntRange(1, 1000),
    default=None,
    show_default="4, or those that a trace names",
    help="Number of clusters.",
)
@option_with_env_var(
    "--nodes N",
    type=click.IntRange(1, 10_000),
    default=None,
    show_default="6",
    help="Number of nodes per cluster, each with 16 cpu and 64Gi. Not for traces, which define "
    "their own nodes.",
)
@option_with_env_var(
    "--pods N",
    type=click.IntRange(1),
    default=None,
    show_default="2000, or all of a trace",
    help="Number of pods.",
)
@load_option
@scheduling_options
@option_with_env_var(
    "--pool POOL",
    "pools",
    envvar=None,
    multiple=True,
    help="Also simulate autoscaling, with this node pool in each cluster. The format is that of "
    "`mcs agent --pool`.",
)
@option_with_env_var(
    "--boot SECONDS",
    "boot_s",
    type=click.IntRange(0),
    default=120,
    help="Time until a new node of --pool is ready.",
)
@option_with_env_var(
    "--idle SECONDS",
    "idle_s",
    type=click.IntRange(0),
    default=600,
    help="Time until an empty node of --pool is removed.",
)
@option_with_env_var(
    "--grow-after SECONDS",
    "after_s",
    envvar=None,
    type=click.IntRange(0),
    default=0,
    help="Time that a pod waits for free capacity before its cluster scales up.",
)
@option_with_env_var(
    "--trials N",
    type=click.IntRange(0, 1000),
    default=5,
    help="Number of trials to find the minimum number of nodes. Each trial removes nodes in a "
    "random order. 0 skips this step.",
)
@option_with_env_var(
    "--seed N", type=click.IntRange(0), default=0, help="Seed for all random choices."
)
@output_option()
def estimate(
    *,
    workload: tuple[str, ...],
    policies: tuple[str, ...],
    separate: bool,
    clusters: int | None,
    nodes: int | None,
    pods: int | None,
    load: float,
    target_scheduler: str | None,
    reserve_after_s: int | None,
    pools: tuple[str, ...],
    boot_s: int,
    idle_s: int,
    after_s: int,
    trials: int,
    seed: int,
    output: str,
) -> None:
    """Simulate a workload to compare a federation with separate clusters.

    No cluster is needed. The result shows how long pods wait, how well nodes are utilized, and how
    many nodes a federation would save.

    WORKLOAD is the name of a synthetic model: steady, bursts, diurnal or heavy-tail. To simulate a
    recorded workload instead, pass a CSV file of nodes and a CSV file of pods. To state which
    cluster each node and pod belongs to, add the column `cluster` to both files.
    """
    from mcs.commands.cli_support.output import create_console, echo_data
    from mcs.commands.cli_support.progress import QueryProgressDisplay
    from mcs.events.decisions import DEFAULT_POLICY
    from mcs.planning.estimate.autoscaler import AutoscalerSettings, parse_simulated_pools
    from mcs.planning.estimate.comparison import compare_simulations
    from mcs.planning.estimate.report import render_estimate_report
    from mcs.planning.limits import check_reserve_after, check_span, validate_policies
    from mcs.planning.target_scheduler import TargetScheduler
    from mcs.query.progress import QueryProgress

    if not pools and any(map(is_on_command_line, ("boot_s", "idle_s", "after_s"))):
        raise click.UsageError("--boot, --idle and --grow-after need a --pool to scale up")
    check_span(boot_s + idle_s + after_s, "--boot, --idle and --grow-after", "use shorter times")
    policies = tuple(dict.fromkeys(policies)) or (DEFAULT_POLICY.score,)
    validate_policies(policies)
    if reserve_after_s is None:
        reserve_after_s = DEFAULT_POLICY.reserve_after_s
    check_reserve_after(reserve_after_s)
    autoscaler = AutoscalerSettings(
        pools=parse_simulated_pools(pools), boot_s=boot_s, idle_s=idle_s, after_s=after_s
    )
    simulated = load_workload(workload, clusters=clusters, nodes=nodes, pods=pods, seed=seed)
    simulated = simulated.speed_up_arrivals(load)
    with QueryProgressDisplay() as display:
        compared = compare_simulations(
            simulated,
            policies,
            autoscaler,
            separate=separate,
            trials=trials,
            seed=seed,
            target_scheduler=TargetScheduler(target_scheduler or TargetScheduler.DEFAULT),
            reserve_after_s=reserve_after_s,
            progress=lambda *step: display(QueryProgress(*step)),
        )
    if output in DATA_FORMATS:
        echo_data(compared, output)
    else:
        create_console().print(render_estimate_report(simulated, compared))
