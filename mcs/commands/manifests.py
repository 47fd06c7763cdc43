"""``mcs manifests agent|argo|kueue|nats|scheduler|ui``: YAML for ``kubectl apply -f -``."""

from __future__ import annotations

from typing import Any

import click
import msgspec

from mcs.commands.cli_support.install_options import image_option, replicas_option
from mcs.commands.cli_support.option_types import DOMAIN, NAMESPACE, NETWORK, SECRET
from mcs.commands.cli_support.options import epilog, log_source, option, reading_options, together
from mcs.commands.cli_support.processes import REFUSE_HELP

domain_option = option(
    "--domain",
    metavar="NAME",
    type=DOMAIN,
    default="multicluster.admiralty.io",
    help="Domain of annotations and labels.",
)
_place = together(
    option(
        "--nats",
        metavar="URL",
        default="tls://nats.mcs-nats:4222",
        help="NATS servers, as the pods reach them.",
    ),
    option(
        "--nats-secret",
        metavar="NAME",
        type=SECRET,
        default=None,
        help="Secret with the credentials for NATS that `mcs nats` wrote; '' for none. Default: "
        "mcs-agent-nats, mcs-scheduler-nats or mcs-ui-nats.",
    ),
    image_option,
    option("--namespace", metavar="NAME", type=NAMESPACE, default="mcs-system", help="Namespace."),
    option("--service-monitor", is_flag=True, help="Add a ServiceMonitor for Prometheus Operator."),
)
_shared = together(
    _place,
    replicas_option,
    domain_option,
)


@click.group()
def manifests() -> None:
    """Print YAML for `kubectl apply -f -`."""


@manifests.command(
    epilog=epilog(
        ("mcs manifests agent --cluster c1 | kubectl apply -f -", ""),
        ("mcs manifests agent --cluster gpu --target", "only runs pods of other clusters"),
        notes="Set other options of `mcs agent` as MCS_… variables of the Deployment.",
    )
)
@option("--cluster", metavar="NAME", required=True, help="The cluster's name in the federation.")
@option("--source", is_flag=True, help="Source only: pods are created here.")
@option("--target", is_flag=True, help="Target only: pods run here. Default: both.")
@option(
    "--foreign-certificate",
    is_flag=True,
    help="cert-manager keeps the webhooks' certificate, with a Certificate mcs-webhook of yours.",
)
@option("--refuse-while-away", is_flag=True, help=REFUSE_HELP)
@option(
    "--api-server",
    metavar="CIDR",
    type=NETWORK,
    multiple=True,
    help="Let only these addresses reach the webhooks, by a NetworkPolicy (repeatable).",
)
@_shared
def agent(**options: Any) -> None:
    """Print what one cluster needs: agent, RBAC, webhook and admission policies."""
    from mcs.deployment.manifests import render_agent_manifests
    from mcs.deployment.rbac import SOURCE_AND_TARGET
    from mcs.names import parse_cluster_name

    parse_cluster_name(options["cluster"])
    chosen = tuple(role for role in SOURCE_AND_TARGET if options[role])
    click.echo(
        render_agent_manifests(
            _settings(options, "agent"),
            cluster=options["cluster"],
            own_certificate=not options["foreign_certificate"],
            api_servers=options["api_server"],
            refuse_while_away=options["refuse_while_away"],
            roles=chosen or SOURCE_AND_TARGET,
        ),
        nl=False,
    )


@manifests.command(
    epilog=epilog(
        ("mcs manifests argo --namespace ml | kubectl apply -f -", "for a target without Argo"),
        ("mcs manifests argo --namespace ml --installed", "for a target with Argo"),
        notes="The service account, the artifacts' server and the images must be usable in the "
        "target, too.",
    )
)
@option(
    "--namespace",
    "namespaces",
    metavar="NAME",
    type=NAMESPACE,
    multiple=True,
    required=True,
    help="Namespace of workflows (repeatable).",
)
@option(
    "--installed", is_flag=True, help="Argo Workflows is installed there: keep its definitions."
)
def argo(namespaces: tuple[str, ...], installed: bool) -> None:
    """Print what a target needs to run steps of Argo Workflows of other clusters."""
    from mcs.deployment.manifests import render_result_manifests

    click.echo(render_result_manifests(namespaces, definitions=not installed), nl=False)


@manifests.command(
    epilog=epilog(
        ("mcs manifests kueue --queue research | kubectl apply -f -", ""),
        ("mcs manifests kueue --queue research --namespace ml --share 50", "half of all clusters"),
        notes="Kueue must be installed there.",
    )
)
@reading_options
@option("--queue", metavar="NAME", type=NAMESPACE, required=True, help="The queue's name.")
@option(
    "--namespace", metavar="NAME", type=NAMESPACE, default="default", help="Namespace of its users."
)
@option("--share", type=click.IntRange(0, 100), default=100, help="Percent of all clusters.")
@option(
    "--agent-namespace",
    metavar="NAME",
    type=NAMESPACE,
    default="mcs-system",
    help="Namespace of the agent, which keeps the quota in step.",
)
@domain_option
def kueue(
    *, queue: str, namespace: str, share: int, agent_namespace: str, domain: str, **options: Any
) -> None:
    """Print a queue of Kueue with a share of what all clusters have now, by the log."""
    from mcs.commands.cli_support.queries import run_query
    from mcs.deployment.manifests import to_yaml
    from mcs.deployment.queues import QueueSettings, build_queue_objects
    from mcs.query.status.model import sum_target_capacity

    settings = QueueSettings(
        name=queue, namespace=namespace, share=share, agent=agent_namespace, domain=domain
    )
    state = run_query(log_source(options), lambda history: history.at())
    click.echo(to_yaml(build_queue_objects(settings, sum_target_capacity(state))), nl=False)


@manifests.command(
    epilog=epilog(
        ("mcs manifests nats | kubectl apply -f -", ""),
        ("kubectl apply --server-side -f ~/.config/mcs/nats/server/secret.json", ""),
        notes="For production, see deploy/nats.",
    )
)
def nats() -> None:
    """Print one nats-server, which uses the Secret that `mcs nats init` wrote."""
    from mcs.deployment.manifests import to_yaml
    from mcs.deployment.nats_objects import build_nats_objects

    click.echo(to_yaml(build_nats_objects()), nl=False)


@manifests.command(
    epilog=epilog(
        ("mcs manifests scheduler | kubectl apply -f -", ""),
        notes="The scheduler connects to NATS only; it needs no access to Kubernetes.",
    )
)
@_shared
def scheduler(**options: Any) -> None:
    """Print the scheduler's Deployment, for any cluster that reaches NATS."""
    from mcs.deployment.manifests import render_scheduler_manifests

    click.echo(render_scheduler_manifests(_settings(options, "scheduler")), nl=False)


@manifests.command(
    epilog=epilog(
        ("mcs manifests ui | kubectl apply -f -", ""),
        ("kubectl -n mcs-system port-forward deployment/mcs-ui 8440", "shows it to you"),
        notes="It connects to NATS only, and may only read.",
    )
)
@_place
def ui(**options: Any) -> None:
    """Print the page of `mcs ui`, for any cluster that reaches NATS."""
    from mcs.deployment.manifests import build_ui_objects, to_yaml

    click.echo(to_yaml(build_ui_objects(_settings(options, "ui"))), nl=False)


def _settings(options: dict[str, Any], process: str) -> Any:
    from mcs.deployment.nats_server import get_default_secret_name
    from mcs.deployment.workloads import DeploymentSettings
    from mcs.errors import BadSettings

    if "@" in options["nats"]:
        raise BadSettings(
            "--nats contains a user or password, which all who read Deployments would see: use the "
            "certificates that `mcs nats` writes, with --nats-secret"
        )
    if options["nats_secret"] is None:
        options["nats_secret"] = get_default_secret_name(process)
    return msgspec.convert(options, DeploymentSettings)
