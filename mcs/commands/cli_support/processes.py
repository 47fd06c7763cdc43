"""Options and settings of the long-running commands, such as `mcs agent` and `mcs scheduler`.

An option sets the field of a settings struct that has the name of its parameter.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import click
import msgspec

import mcs
from mcs.commands.cli_support.options import (
    combine_options,
    option_with_env_var,
)

if TYPE_CHECKING:
    from mcs.app.process import ProcessSettings
    from mcs.app.webhook import WebhookSettings
    from mcs.settings import AgentSettings, RelaySettings


REFUSE_HELP = (
    "Do not run elected pods as ordinary pods while mcs is unavailable. Instead, new elected pods "
    "are rejected while the agent is down, and wait while NATS or the scheduler is down."
)
STOPPING_NOTE = "SIGTERM or Ctrl-C stops the process gracefully. A second signal stops it at once."

cluster_name_option = option_with_env_var(
    "--cluster NAME", required=True, help="This cluster's name in the federation."
)
domain_option = option_with_env_var(
    "--domain NAME",
    default="multicluster.admiralty.io",
    help="Domain prefix of annotations and labels. It must be the same in all clusters.",
)
reservable_percent_option = option_with_env_var(
    "--reservable-percent PERCENT",
    type=click.IntRange(0, 100),
    default=100,
    help="Share of this cluster's nodes that can be reserved for pods that have waited too long. "
    "0 disables reservations in this cluster.",
)
kubeconfig_and_role_options = combine_options(
    option_with_env_var(
        "--kubeconfig FILE", help="Kubeconfig file. Default: the same as for kubectl."
    ),
    option_with_env_var("--context NAME", help="Kubeconfig context of the cluster."),
    option_with_env_var(
        "--source",
        is_flag=True,
        help="Make the cluster only a source, in which elected pods are created.",
    ),
    option_with_env_var(
        "--target",
        is_flag=True,
        help="Make the cluster only a target, in which pods run. Default: both source and target.",
    ),
)
cluster_options = combine_options(
    kubeconfig_and_role_options,
    option_with_env_var(
        "--namespace NAME", default="mcs-system", help="Namespace of the agent's Lease and Secret."
    ),
    option_with_env_var(
        "--webhook-url URL",
        "url",
        help="URL at which the API server reaches the webhook. Default: the webhook's Service.",
    ),
    option_with_env_var("--webhook-service NAME", "service", default="mcs-agent", hidden=True),
    option_with_env_var("--webhook-secret NAME", "secret", default="mcs-webhook", hidden=True),
    option_with_env_var("--refuse-while-away", is_flag=True, help=REFUSE_HELP),
    domain_option,
)


def run_until_stopped(
    component: str, options: dict[str, Any], work: Any, cluster: str = ""
) -> None:
    """Configure logging from the options, and run a coroutine until a signal stops it."""
    from mcs.app.process import run_process

    run_process(work, to_process_settings(options), component, cluster)


def to_agent_settings(options: dict[str, Any]) -> AgentSettings:
    """Convert a command's options to the settings of an agent."""
    from mcs.adapters.process.cluster_domain import detect_cluster_domain, detect_search_domains
    from mcs.adapters.process.source_commit import identify_build
    from mcs.settings import AgentSettings

    derived = {
        "cluster_domain": options.get("cluster_domain") or detect_cluster_domain(),
        "search_domains": detect_search_domains(),
        "roles": list_roles(options),
        "lease": {"namespace": options["namespace"]},
        "labels": dict(each.split("=", 1) for each in options.get("labels", ())),
        "build": identify_build(mcs.__version__),
    }
    return msgspec.convert({**options, **derived}, AgentSettings)


def to_relay_settings(options: dict[str, Any]) -> RelaySettings:
    """Convert a command's options to the settings of a relay."""
    from mcs.adapters.process.cluster_domain import detect_name_servers
    from mcs.settings import RelaySettings

    derived = {
        "cluster_dns": options.get("cluster_dns") or detect_name_servers(),
        "roles": list_roles(options),
    }
    return msgspec.convert({**options, **derived}, RelaySettings)


def list_roles(options: dict[str, Any]) -> tuple[str, ...]:
    """Return the roles that `--source` and `--target` select, or both roles if neither is set."""
    from mcs.settings import SOURCE, TARGET

    return tuple(role for role in (SOURCE, TARGET) if options[role]) or (SOURCE, TARGET)


def to_webhook_settings(options: dict[str, Any]) -> WebhookSettings:
    """Convert a command's options to the settings of the webhook."""
    from mcs.app.webhook import WebhookSettings

    return msgspec.convert(options, WebhookSettings)


def to_process_settings(options: dict[str, Any]) -> ProcessSettings:
    """Convert a command's options to the settings for logging and metrics."""
    from mcs.app.process import ProcessSettings

    return msgspec.convert(options, ProcessSettings)
