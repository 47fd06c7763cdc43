"""`mcs cert-controller`: maintains the certificate and the registration of the webhooks."""

from __future__ import annotations

from typing import Any

import click

from mcs.commands.cli_support.options import (
    epilog,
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
        ("mcs cert-controller", "in a pod, as `mcs manifests agent` sets it up"),
        notes=STOPPING_NOTE,
    )
)
@option(
    "--cluster NAME",
    help="The cluster's name: elected pods that may run in it do so while no agent answers.",
)
@cluster_options
@process_options
def cert_controller(**options: Any) -> None:
    """Keep the certificate and the registration of the webhooks that a cluster's agents serve.

    Agents, which talk to other clusters, need no right to change them then.
    """
    from mcs.app.cert_controller import run_cert_controller

    work = run_cert_controller(
        to_agent_settings(options),
        to_webhook_settings(options),
        to_process_settings(options),
        kubeconfig=options["kubeconfig"],
        context=options["context"],
    )
    run_until_stopped("cert-controller", options, work)
