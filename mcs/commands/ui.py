"""``mcs ui``: a page that shows the federation, now and at any moment of its past."""

from __future__ import annotations

import contextlib
from typing import Any

import click
import msgspec
from prometheus_client import CollectorRegistry

from mcs.app.log_source import LogSource, meter_certificate, wait_for_log
from mcs.app.process import ProcessSettings, run_process, serve_metrics
from mcs.commands.cli_support.options import (
    epilog,
    log_source,
    option,
    process_options,
    reading_options,
)
from mcs.ui import backend


@click.command(
    epilog=epilog(
        ("mcs ui", "then open http://127.0.0.1:8440"),
        ("mcs ui --demo-dir ./mcs-demo", "after `mcs demo`"),
        ("mcs ui --log /backup/mcs", "an exported log"),
    )
)
@reading_options
@option(
    "--listen",
    metavar="HOST:PORT",
    default="127.0.0.1:8440",
    help="Where to serve the page. Everybody who reaches it sees the log.",
)
@process_options
def ui(*, listen: str, **options: Any) -> None:
    """Serve a page with clusters, their nodes and pods, who waits and why, and a time line.

    It only reads the log, with your credentials. A link opens the moment that it was copied at.
    """
    process = msgspec.convert(options, ProcessSettings)
    run_process(_main(log_source(options), listen, process), process, "ui")


async def _main(source: LogSource, listen: str, process: ProcessSettings) -> None:
    async with contextlib.AsyncExitStack() as stack:
        if process.metrics_port:  # in a cluster, where NATS may start later
            registry, missing = CollectorRegistry(), "NATS does not answer yet"
            meter_certificate(source, registry)
            await serve_metrics(stack, process, registry, lambda: missing)
            async with contextlib.AsyncExitStack() as connection:
                await wait_for_log(connection, source, "mcs ui")
            missing = ""
        await backend.serve(source, listen, on_started=_print_address, on_error=_print_error)


def _print_address(url: str) -> None:
    click.echo(f"Open {url} in a browser. Ctrl+C ends it.")


def _print_error(error: Exception) -> None:
    click.echo(f"{error}; trying again", err=True)
