"""What ``mcs scheduler`` and ``mcs agent`` share: log output, signals, metrics and probes."""

from __future__ import annotations

import asyncio
import contextlib
import uuid
from collections.abc import Callable, Coroutine, Mapping, Sequence
from typing import TYPE_CHECKING, Any

import msgspec
from prometheus_client import CollectorRegistry, disable_created_metrics

from mcs.adapters.http.health_server import serve_health
from mcs.adapters.process.lifecycle import configure_logging, run_until_signalled

if TYPE_CHECKING:  # `mcs cert-controller` needs no NATS
    from mcs.adapters.nats.event_log import JetStream


class ProcessSettings(msgspec.Struct, frozen=True, kw_only=True):
    """Log output and metrics of a process. ``metrics_port`` 0 serves none."""

    metrics_port: int = 0
    log_format: str = "plain"
    log_level: str = "info"


def run_process(
    work: Coroutine[Any, Any, None],
    process: ProcessSettings,
    component: str,
    cluster: str = "",
) -> None:
    """Run ``work`` in an event loop. The first SIGTERM or Ctrl-C cancels it, so that an agent can
    append ``ClusterLeft``; the second ends the process at once.
    """
    configure_logging(
        form=process.log_format, level=process.log_level, component=component, cluster=cluster
    )
    asyncio.run(run_until_signalled(work))


async def serve_metrics(
    stack: contextlib.AsyncExitStack,
    process: ProcessSettings,
    registry: CollectorRegistry,
    ready: Callable[[], str],
    *,
    connections: Sequence[JetStream] = (),
    waiting: Callable[[], Mapping[str, object]] | None = None,
) -> None:
    """Serve /metrics, /healthz and /readyz. ``ready`` returns what is missing, or nothing.
    ``connections`` to NATS may be added later: /readyz names the broken ones, and /healthz fails
    if one gives up. ``waiting``: what /debug/placements shows.
    """

    def broken() -> str:
        return next(filter(None, (each.connection.fatal_reason for each in connections)), "")

    if process.metrics_port:
        disable_created_metrics()  # type: ignore[no-untyped-call]  # no …_created beside counters
        server = serve_health(
            process.metrics_port,
            registry,
            unready_reason=ready,
            degraded_reason=lambda: lacking(connections),
            fatal_reason=broken,
            describe_placements=waiting,
        )
        await stack.enter_async_context(server)


def lacking(connections: Sequence[JetStream]) -> str:
    """Why a connection to NATS does not work; empty if all do."""
    return next(filter(None, (each.connection.missing for each in connections)), "")


def new_id() -> str:
    """A random id."""
    return uuid.uuid4().hex
