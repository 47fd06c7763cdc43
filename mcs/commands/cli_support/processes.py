"""The options and settings of the commands that run until they are stopped.

An option sets the field of a settings struct that has the name of its parameter.
"""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import msgspec

from mcs.commands.cli_support.options import (
    option,
    together,
)

if TYPE_CHECKING:
    from mcs.app.process import ProcessSettings
    from mcs.app.webhook import WebhookSettings
    from mcs.settings import AgentSettings


REFUSE_HELP = (
    "While mcs is away, refuse elected pods that could run in their own cluster. Default: they do."
)
STOPPING_NOTE = "SIGTERM or Ctrl-C stops it gracefully, a second one at once."

cluster_options = together(
    option("--kubeconfig FILE", help="Kubeconfig file. Default: as kubectl."),
    option("--context NAME", help="Context in the kubeconfig."),
    option("--source", is_flag=True, help="Source only: pods are created here."),
    option("--target", is_flag=True, help="Target only: pods run here. Default: both."),
    option(
        "--namespace NAME", default="mcs-system", help="Namespace of the agent's Lease and Secret."
    ),
    option(
        "--webhook-url URL",
        "url",
        help="Webhook, as the API server reaches it. Default: through its Service.",
    ),
    option("--webhook-service NAME", "service", default="mcs-agent", hidden=True),
    option("--webhook-secret NAME", "secret", default="mcs-webhook", hidden=True),
    option("--refuse-while-away", is_flag=True, help=REFUSE_HELP),
    option(
        "--domain NAME",
        default="multicluster.admiralty.io",
        help="Domain of annotations and labels; the same in all clusters.",
    ),
)


def run_until_stopped(
    component: str, options: dict[str, Any], work: Any, cluster: str = ""
) -> None:
    """Set up logging as the options say, and run a coroutine until a signal stops it."""
    from mcs.app.process import run_process

    run_process(work, to_process_settings(options), component, cluster)


def to_agent_settings(options: dict[str, Any]) -> AgentSettings:
    """Convert a command's options to the settings of an agent."""
    from mcs.settings import SOURCE, TARGET, AgentSettings

    made = {
        "roles": [each for each in (SOURCE, TARGET) if options[each]] or [SOURCE, TARGET],
        "lease": {"namespace": options["namespace"]},
        "labels": dict(each.split("=", 1) for each in options.get("labels", ())),
    }
    return msgspec.convert({**options, **made}, AgentSettings)


def to_webhook_settings(options: dict[str, Any]) -> WebhookSettings:
    """Convert a command's options to the settings of the webhook."""
    from mcs.app.webhook import WebhookSettings

    return msgspec.convert(options, WebhookSettings)


def to_process_settings(options: dict[str, Any]) -> ProcessSettings:
    """Convert a command's options to the settings for logging and metrics."""
    from mcs.app.process import ProcessSettings

    return msgspec.convert(options, ProcessSettings)
