"""`mcs trace`: sends a trace of each pod's life cycle to OpenTelemetry."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import click

from mcs.commands.cli_support.options import (
    SINCE_HELP,
    format_help_epilog,
    option_with_env_var,
    pop_log_source,
    reading_options,
)
from mcs.commands.cli_support.pod_selection import (
    parse_pod_filter,
    pod_filter_options,
)

if TYPE_CHECKING:
    from mcs.query.history import History


@click.command(
    epilog=format_help_epilog(
        ("mcs trace", "all pods in the event log"),
        ("mcs trace step-3 -n default", "one pod"),
        ("mcs trace --since 1h --follow", "keep sending spans (safe to restart)"),
        notes="Set the collector's address with OTEL_EXPORTER_OTLP_ENDPOINT (default: "
        "http://localhost:4318). The other OpenTelemetry environment variables also apply.",
    )
)
@pod_filter_options
@option_with_env_var("--since TIME", help=f"{SINCE_HELP} A position such as dec:45 also works.")
@option_with_env_var(
    "--follow", "-f", "--watch", "-w", is_flag=True, help="Keep sending new spans."
)
@reading_options
def trace(*, since: str, follow: bool, **options: Any) -> None:
    """Build traces of pods from the event log, and send them to an OpenTelemetry collector.

    The trace ID is the pod's UID. A trace has one span for each stage, such as waiting or running.
    A span is sent after its stage has ended.

    To send only the trace of one pod, give POD as NAME, pod/NAME or NAMESPACE/NAME.
    """
    from mcs.app.traces import send_traces
    from mcs.commands.cli_support.queries import run_query, validate_point_in_time_options

    argument, namespace = parse_pod_filter(options)
    validate_point_in_time_options(since)

    async def send(history: History) -> int:
        return await send_traces(
            history,
            pod=argument or "",
            namespace=namespace,
            since=since,
            follow=follow,
            whole_log=options["whole_log"],
        )

    click.echo(f"sent {run_query(pop_log_source(options), send)} spans")
