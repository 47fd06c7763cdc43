"""Setup that all long-running mcs processes share: logging, signals, metrics and probes."""

from __future__ import annotations

import asyncio
import contextlib
import logging
import uuid
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import TYPE_CHECKING, Any

import msgspec
from prometheus_client import CollectorRegistry, disable_created_metrics

import mcs
from mcs.adapters.http.health_server import serve_health
from mcs.adapters.process.lifecycle import configure_logging, run_until_signalled
from mcs.adapters.process.source_commit import identify_build

# `mcs cert-controller` does not use NATS, so it should not import the client.
if TYPE_CHECKING:
    from mcs.adapters.nats.event_log import JetStream

_logger = logging.getLogger(__name__)

LoopRunner = Callable[[Coroutine[Any, Any, None]], None]


class ProcessSettings(msgspec.Struct, frozen=True, kw_only=True):
    """The logging and metrics settings of a process.

    Attributes:
        metrics_port: The port for metrics and health probes, or 0 to disable them.
        log_format: The format of log lines, either `plain` or `json`.
        log_level: The lowest level that is logged.
    """

    metrics_port: int = 0
    log_format: str = "plain"
    log_level: str = "info"


def run_process(
    work: Coroutine[Any, Any, None],
    process: ProcessSettings,
    component: str,
    cluster: str = "",
    run_loop: LoopRunner = asyncio.run,
    *,
    is_interactive: bool = False,
) -> None:
    """Configure logging, and run a coroutine in a new event loop.

    The first SIGTERM or Ctrl-C cancels the coroutine, which gives an agent time to append
    `ClusterLeft`. A second signal exits the process immediately. Unless a person reads the output
    in a terminal (`is_interactive`), the first log line names the build.
    """
    configure_logging(
        form=process.log_format, level=process.log_level, component=component, cluster=cluster
    )
    if not is_interactive:
        _logger.info("starting mcs %s", identify_build(mcs.__version__))
    run_loop(run_until_signalled(work))


async def serve_metrics(
    stack: contextlib.AsyncExitStack,
    process: ProcessSettings,
    registry: CollectorRegistry,
    get_unready_reason: Callable[[], str],
    *,
    connections: Sequence[JetStream] = (),
    waiting: Callable[[], Mapping[str, object]] | None = None,
) -> None:
    """Start serving /metrics, /healthz and /readyz, if a metrics port is configured.

    Args:
        stack: The exit stack that stops the server when it closes.
        process: The settings with the metrics port.
        registry: The metrics to serve.
        get_unready_reason: Returns why the process is not ready, or an empty string if it is.
        connections: The connections to NATS, which the caller may add later. /readyz reports a
            broken connection, and /healthz fails if a connection stops reconnecting.
        waiting: Returns the content of /debug/placements.
    """

    def get_fatal_reason() -> str:
        return next(filter(None, (log.connection.fatal_reason for log in connections)), "")

    if process.metrics_port:
        # Omit the `_created` series that the library adds to each counter.
        disable_created_metrics()  # type: ignore[no-untyped-call]
        server = serve_health(
            process.metrics_port,
            registry,
            unready_reason=get_unready_reason,
            degraded_reason=lambda: describe_connection_problem(connections),
            fatal_reason=get_fatal_reason,
            describe_placements=waiting,
        )
        await stack.enter_async_context(server)


def describe_connection_problem(connections: Sequence[JetStream]) -> str:
    """Return why a connection to NATS is down, or an empty string if all of them are up."""
    return next(filter(None, (log.connection.unavailable_reason for log in connections)), "")


def generate_id() -> str:
    """Generate a random ID of 32 hexadecimal digits."""
    return uuid.uuid4().hex
