"""Builds and runs ``mcs scheduler``."""

from __future__ import annotations

import contextlib
import logging

from prometheus_client import CollectorRegistry

from mcs.adapters.nats.event_log import JetStream
from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.fork import ProcessFork
from mcs.adapters.process.lifecycle import freeze_gc
from mcs.adapters.process.metrics import (
    instrument_log,
    register_log_size_metrics,
    register_state_metrics,
)
from mcs.app.log_source import LogSource, meter_certificate, wait_for_log
from mcs.app.process import ProcessSettings, new_id, serve_metrics
from mcs.decisions.capacity import kernel
from mcs.planning.forecast import quick_forecasts
from mcs.projections.state import State
from mcs.scheduler.rehearsal import rehearse
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import SchedulerSettings

_logger = logging.getLogger(__name__)


async def run_scheduler(
    source: LogSource, settings: SchedulerSettings, process: ProcessSettings
) -> None:
    """Run a scheduler until it is cancelled; it waits for NATS.

    Raises:
        BadSettings: no connection is possible.
        LogLost: the log lost events.
    """
    if kernel.library is None:
        _logger.info(
            "this mcs was installed without a C compiler, so placement takes longer: "
            "install gcc or clang, then mcs again"
        )
    registry, clock, empty = CollectorRegistry(), SystemClock(), State()
    scheduler: Scheduler | None = None
    connections: list[JetStream] = []

    def state() -> State:
        return scheduler.state if scheduler else empty

    def missing() -> str:
        if scheduler is None:
            return "NATS does not answer yet"
        return connections[0].connection.missing or ("" if scheduler.state.term else "starting")

    async with contextlib.AsyncExitStack() as stack:
        register_state_metrics(state, clock, registry)
        register_log_size_metrics(
            lambda: scheduler.log_bytes if scheduler else {}, settings.log_limit_bytes, registry
        )
        meter_certificate(source, registry)
        await serve_metrics(stack, process, registry, missing, connections=connections)
        log = await wait_for_log(stack, source, "mcs scheduler")
        connections.append(log)
        scheduler = Scheduler(
            instrument_log(log, clock, registry),
            log,
            clock,
            settings,
            draw_id=new_id,
            snapshots=log.snapshots,
            fork=ProcessFork(),
            storage=log,
            on_active=freeze_gc,
            forecasts=quick_forecasts,
        )
        freeze_gc()
        await scheduler.run()


async def run_rehearsal(source: LogSource, score: str, process: ProcessSettings) -> None:
    """Rehearse a policy until it is cancelled; it waits for NATS. Raises: as ``run_scheduler``."""
    connections: list[JetStream] = []

    def missing() -> str:
        return connections[0].connection.missing if connections else "NATS does not answer yet"

    async with contextlib.AsyncExitStack() as stack:
        await serve_metrics(stack, process, CollectorRegistry(), missing, connections=connections)
        log = await wait_for_log(stack, source, "mcs scheduler --rehearse")
        connections.append(log)
        await rehearse(log, log.snapshots, SystemClock(), score)
