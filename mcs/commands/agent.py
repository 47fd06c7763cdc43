"""`mcs agent`: runs the agent of one cluster."""

from __future__ import annotations

from typing import Any

import click

from mcs.commands.cli_support.option_types import LABEL
from mcs.commands.cli_support.options import (
    epilog,
    log_source,
    nats_options,
    option,
    process_options,
)
from mcs.commands.cli_support.processes import (
    STOPPING_NOTE,
    cluster_options,
    run_until_stopped,
    to_agent_settings,
    to_process_settings,
    to_webhook_settings,
)


@click.command(
    epilog=epilog(
        ("mcs agent --cluster c1", "in a pod of c1, with its service account"),
        ("mcs agent --cluster c1 --context kind-c1", "from a kubeconfig"),
        ("mcs agent --cluster gpu --target", "only runs pods of other clusters"),
        (
            "mcs agent --cluster c1 --context kind-c1 --webhook-url https://172.18.0.1:9443",
            "",
        ),
        notes=STOPPING_NOTE,
    )
)
@option("--cluster NAME", required=True, help="This cluster's name in the federation.")
@nats_options
@cluster_options
@option(
    "--webhook-port PORT",
    "port",
    type=click.IntRange(1, 65535),
    default=9443,
    help="Port of the webhook.",
)
@option(
    "--foreign-certificate",
    is_flag=True,
    help="cert-manager writes the webhook's certificate; only read it.",
)
@option(
    "--node-address IP",
    help="Address of this agent, as API servers and pods reach it: for `kubectl logs` and `exec` "
    "of pods in other clusters, and for their Services. Default: not served.",
)
@option(
    "--node-port PORT",
    type=click.IntRange(1, 65535),
    default=10250,
    help="Port of the first virtual node there; the others have the next ones, and Services the "
    "last of 1000.",
)
@option(
    "--node-certificate FILE",
    help="Certificate (PEM) for it, if API servers verify those of kubelets.",
)
@option("--node-key FILE", help="Key of --node-certificate.")
@option(
    "--joined-network PATTERN",
    "joined_networks",
    multiple=True,
    help="Targets whose pod network is joined with this cluster's, such as c2 or '*': their pods "
    "show their addresses, and Services send traffic to them.",
)
@option(
    "--pool POOL",
    "pools",
    multiple=True,
    help="A node pool to which an autoscaler adds nodes, such as "
    "a100=8xnvidia.com/gpu,96cpu,1Ti,max=8: what a new node has free, and how many there may be. "
    "Add its labels (KEY=VALUE) and taints (KEY=VALUE:EFFECT). Karpenter's pools are read.",
)
@option(
    "--label KEY=VALUE",
    "labels",
    multiple=True,
    type=LABEL,
    help="A label of this cluster, such as price=3: pods choose clusters by it as they choose "
    "nodes. May be repeated.",
)
@option(
    "--heartbeat SECONDS",
    "heartbeat_s",
    type=click.FloatRange(min=0.1),
    default=5.0,
    help="Interval of heartbeats; well below --lost-after of the scheduler.",
)
@option(
    "--log-budget MIB",
    type=click.IntRange(min=0),
    default=256,
    help="How much the pods of one namespace may add to the log in an hour; enough for some 80,000 "
    "small pods. 0: no limit.",
)
@process_options
def agent(**options: Any) -> None:
    """Run the agent of one cluster. Several may run: one leads, and all serve the webhook."""
    from mcs.adapters.http.node_server import TcpNodeServers
    from mcs.app.agent import run_agent
    from mcs.kubernetes.nodes.node_pools import parse_pool
    from mcs.names import parse_cluster_name

    parse_cluster_name(options["cluster"])  # fail now, with the reason
    source = log_source(options, "cluster", options["cluster"])
    address, port = options["node_address"], options["node_port"]
    pair = {"certificate": options["node_certificate"], "key": options["node_key"]}
    options["log_budget"] <<= 20
    options["own_certificate"] = not options["foreign_certificate"]
    options["pools"] = tuple(parse_pool(text) for text in options["pools"])
    work = run_agent(
        source,
        to_agent_settings(options),
        to_webhook_settings(options),
        to_process_settings(options),
        servers=TcpNodeServers(address, port, **pair) if address else None,
        kubeconfig=options["kubeconfig"],
        context=options["context"],
    )
    run_until_stopped("agent", options, work, options["cluster"])
