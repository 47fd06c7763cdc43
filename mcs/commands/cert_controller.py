"""`mcs cert-controller`: manages the certificates of the webhooks and of virtual nodes."""

from __future__ import annotations

from typing import Any

import click

from mcs.commands.cli_support.options import (
    format_help_epilog,
    option_with_env_var,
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
    epilog=format_help_epilog(
        ("mcs cert-controller", "run in a pod, as deployed by `mcs install`"),
        notes=STOPPING_NOTE,
    )
)
@option_with_env_var(
    "--cluster NAME",
    help="This cluster's name in the federation. The name determines which elected pods may run "
    "locally while no agent responds.",
)
@option_with_env_var(
    "--foreign-certificate",
    is_flag=True,
    help="Only approve the certificates of virtual nodes, because another controller such as "
    "cert-manager manages the webhook certificate.",
)
@cluster_options
@process_options
def cert_controller(**options: Any) -> None:
    """Manage the certificates of the agents' webhooks and virtual nodes.

    This controller is separate from the agent, which therefore needs fewer RBAC permissions.
    """
    from mcs.app.cert_controller import run_cert_controller

    options["own_certificate"] = not options["foreign_certificate"]
    work = run_cert_controller(
        to_agent_settings(options),
        to_webhook_settings(options),
        to_process_settings(options),
        kubeconfig=options["kubeconfig"],
        context=options["context"],
    )
    run_until_stopped("cert-controller", options, work)
