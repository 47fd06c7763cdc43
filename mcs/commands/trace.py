"""``mcs trace``: sends the way of pods through the federation to OpenTelemetry."""

from __future__ import annotations

from typing import Any

import click

from mcs.commands.cli_support.options import epilog, log_source, option, reading_options


@click.command(
    epilog=epilog(
        ("mcs trace", "all pods in the log"),
        ("mcs trace --pod default/step-3", "one pod"),
        ("mcs trace --since 1h --follow", "as a service, which may be restarted"),
        notes="The collector is that of OTEL_EXPORTER_OTLP_ENDPOINT, by default "
        "http://localhost:4318. OpenTelemetry's other variables apply as well.",
    )
)
@reading_options
@option("--pod NS/NAME", help="Only traces of this elected pod.")
@option("--since TIME", help="90s, 10m, 2h30m or 1d ago, or RFC 3339.")
@option("--follow", "-f", is_flag=True, help="Keep sending new spans.")
def trace(*, pod: str, since: str, follow: bool, **options: Any) -> None:
    """Send traces of pods to an OpenTelemetry collector, made from the log.

    A trace has the pod's uid as its id, and a span for each stage of `mcs history`, sent when the
    stage has ended. Spans that are sent again have the same ids.
    """
    from mcs.app.traces import send_traces
    from mcs.commands.cli_support.queries import check_event_filter, run_query

    check_event_filter(pod=pod, since=since)
    sent = run_query(
        log_source(options),
        lambda history: send_traces(history, pod=pod, since=since, follow=follow),
    )
    click.echo(f"sent {sent} spans")
