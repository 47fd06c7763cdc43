"""``mcs estimate``."""

from __future__ import annotations

import click

from mcs.commands.cli_support.options import epilog, option, typed
from mcs.commands.cli_support.workloads import load_option, load_workload


@click.command(
    epilog=epilog(
        ("mcs estimate bursts", "batch jobs: how long do pods wait, how many nodes are saved?"),
        ("mcs estimate steady --load 1.3", "the same clusters under more load"),
        ("mcs estimate diurnal --clusters 3 --nodes 20", "clusters of your size"),
        ("mcs estimate bursts --policy binpack --policy spread", "compare placement policies"),
        ("mcs estimate bursts --pool extra=16cpu,64Gi,max=6", "clusters that buy machines"),
        ("mcs estimate nodes.csv pods.csv", "a trace of your own cluster"),
        notes="The meaning of each figure, the models and the format of a trace: docs/quality.md.",
    )
)
@click.argument("workload", nargs=-1, required=True)
@option(
    "--policy TEXT",
    "policies",
    multiple=True,
    show_default="most-replicas",
    help="Placement policy; may be repeated.",
)
@option("--separate/--no-separate", default=True, hidden=True)
@option("--clusters N", type=click.IntRange(1, 1000), default=4, help="Number of clusters.")
@option(
    "--nodes N",
    type=click.IntRange(1, 10_000),
    default=None,
    show_default="6",
    help="Nodes in each cluster, of 16 cpu and 64Gi. A trace has its own.",
)
@option(
    "--pods N",
    type=click.IntRange(1),
    default=None,
    show_default="2000, or all of a trace",
    help="Number of pods.",
)
@load_option
@option(
    "--pool POOL",
    "pools",
    envvar=None,
    multiple=True,
    help="Compare with clusters that add nodes, as `mcs agent --pool` describes them: each one up "
    "to this number.",
)
@option(
    "--boot SECONDS",
    "boot_s",
    type=click.IntRange(0),
    default=120,
    help="Time until a new node of --pool is ready.",
)
@option(
    "--idle SECONDS",
    "idle_s",
    type=click.IntRange(0),
    default=600,
    help="Time until one without pods is removed.",
)
@option(
    "--grow-after SECONDS",
    "after_s",
    envvar=None,
    type=click.IntRange(0),
    default=0,
    help="How long a pod waits for others to end before a node is added for it.",
)
@option(
    "--trials N",
    type=click.IntRange(0, 1000),
    default=5,
    help="Random orders in which nodes are removed to find how few are enough; 0: skip this.",
)
@option("--seed N", type=click.IntRange(0), default=0, help="For everything random.")
@option("--json", "as_json", is_flag=True, help="Print JSON instead of tables.")
def estimate(
    *,
    workload: tuple[str, ...],
    policies: tuple[str, ...],
    separate: bool,
    clusters: int,
    nodes: int | None,
    pods: int | None,
    load: float,
    pools: tuple[str, ...],
    boot_s: int,
    idle_s: int,
    after_s: int,
    trials: int,
    seed: int,
    as_json: bool,
) -> None:
    """Estimate what a federation would do for a workload, compared with separate clusters.

    It needs no cluster: the scheduler places simulated pods on counted time. The result shows how
    long pods wait, how well nodes are used, and how many nodes a federation saves.

    WORKLOAD is a model (steady, bursts, diurnal or heavy-tail), or the files of a trace: CSV lists
    of nodes and of pods.
    """
    import msgspec

    from mcs.events.decisions import Policy
    from mcs.kubernetes.nodes.node_pools import parse_pool
    from mcs.planning.estimate.autoscaler import AutoscalerSettings
    from mcs.planning.estimate.comparison import compare_setups
    from mcs.planning.estimate.report import print_estimate_report
    from mcs.planning.estimate.workload_simulation import create_simulation_policy

    if not pools and any(map(typed, ("boot_s", "idle_s", "after_s"))):
        raise click.UsageError("--boot, --idle and --grow-after need a --pool, which adds nodes")
    policies = policies or (Policy().score,)
    for policy in policies:
        create_simulation_policy(policy)  # refuses an unknown one before the work begins
    growth = AutoscalerSettings(
        pools=tuple(map(parse_pool, pools)), boot_s=boot_s, idle_s=idle_s, after_s=after_s
    )
    found = load_workload(workload, clusters=clusters, nodes=nodes, pods=pods, seed=seed).speed_up(
        load
    )
    compared = compare_setups(found, policies, growth, separate=separate, trials=trials, seed=seed)
    if as_json:
        click.echo(msgspec.json.encode(compared))
    else:
        print_estimate_report(found, compared)
