"""`mcs ui`: serves the web UI, which shows current and past states of the federation."""

from __future__ import annotations

import contextlib
from typing import Any

import click
import msgspec
from prometheus_client import CollectorRegistry

from mcs.app.log_source import (
    LogSource,
    register_certificate_metric,
    require_installation,
    wait_for_log,
)
from mcs.app.process import ProcessSettings, run_process, serve_metrics
from mcs.commands.cli_support.messages import print_warning
from mcs.commands.cli_support.options import (
    format_help_epilog,
    option_with_env_var,
    pop_log_source,
    process_options,
    reading_options,
)
from mcs.ui import backend


@click.command(
    epilog=format_help_epilog(
        ("mcs ui", "then open http://127.0.0.1:8440"),
        ("mcs ui --demo-dir ./mcs-demo", "after `mcs demo`"),
        ("mcs ui --log /backup/mcs", "an exported event log"),
    )
)
@reading_options
@option_with_env_var(
    "--listen",
    metavar="HOST:PORT",
    default="127.0.0.1:8440",
    help="Address on which to serve the web UI. There is no login, so anyone who can reach this "
    "address can read the event log.",
)
@process_options
def ui(*, listen: str, **options: Any) -> None:
    """Serve the web UI, which shows pods, clusters, nodes and usage, now or at any past time.

    The web UI reads the event log with your credentials and never writes to it. To share a past
    point in time, copy the URL from your browser.
    """
    process = msgspec.convert(options, ProcessSettings)
    work = _serve(pop_log_source(options), listen, process)
    run_process(work, process, "ui", is_interactive=not process.metrics_port)


async def _serve(source: LogSource, listen: str, process: ProcessSettings) -> None:
    async with contextlib.AsyncExitStack() as stack:
        # If a metrics port is set, assume that the web UI runs as a Deployment in a cluster. NATS
        # might start later than the web UI in that case, so wait for NATS instead of failing
        # immediately.
        if process.metrics_port:
            registry, unready_reason = CollectorRegistry(), "not connected to NATS yet"
            register_certificate_metric(source, registry)
            await serve_metrics(stack, process, registry, lambda: unready_reason)
            async with contextlib.AsyncExitStack() as connection:
                await wait_for_log(connection, source, "mcs ui")
            unready_reason = ""
        require_installation(source)
        await backend.run_web_ui(source, listen, on_started=_print_address, on_error=_print_error)


def _print_address(url: str) -> None:
    click.echo(f"Open {url} in a browser. Press Ctrl+C to stop.")


def _print_error(error: Exception) -> None:
    print_warning(f"{error}; trying again")
