"""Setup and startup of the `mcs query-server` process."""

from __future__ import annotations

import contextlib

from prometheus_client import CollectorRegistry

from mcs.adapters.nats.event_log import JetStream
from mcs.adapters.process.fork import ProcessFork
from mcs.app.history import create_history
from mcs.app.log_source import LogSource, wait_for_log
from mcs.app.process import ProcessSettings, describe_connection_problem, serve_metrics
from mcs.query.scoped.server import MAX_QUERY_MEMORY_BYTES, QueryServer


async def run_query_server(source: LogSource, process: ProcessSettings) -> None:
    """Run a query server until it is cancelled. It waits for NATS if NATS is unavailable.

    Raises:
        BadSettings: The settings do not allow connecting to NATS.
        LogLost: The log was replaced, or has lost events.
    """
    server: QueryServer | None = None
    connections: list[JetStream] = []

    def get_unready_reason() -> str:
        if server is None:
            return "not connected to NATS yet"
        return describe_connection_problem(connections) or (
            "" if server.is_ready else "reading the event log"
        )

    async with contextlib.AsyncExitStack() as stack:
        await serve_metrics(
            stack, process, CollectorRegistry(), get_unready_reason, connections=connections
        )
        log = await wait_for_log(stack, source, "mcs query-server")
        connections.append(log)
        server = QueryServer(create_history(log), log, ProcessFork(MAX_QUERY_MEMORY_BYTES))
        await server.run()
