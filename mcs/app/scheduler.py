"""Setup and startup of the `mcs scheduler` process."""

from __future__ import annotations

import asyncio
import contextlib
import logging

from prometheus_client import CollectorRegistry

from mcs.adapters.nats.consumer_upkeep import maintain_consumers
from mcs.adapters.nats.event_log import JetStream
from mcs.adapters.nats.tolerant_client import cancel_until_done
from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.fork import ProcessFork
from mcs.adapters.process.lifecycle import freeze_gc
from mcs.adapters.process.loop_thread import run_in_own_thread
from mcs.adapters.process.metrics import (
    instrument_event_log,
    register_log_size_metrics,
    register_state_metrics,
)
from mcs.app.log_source import LogSource, open_nats, register_certificate_metric, wait_for_log
from mcs.app.process import ProcessSettings, generate_id, serve_metrics
from mcs.decisions.capacity import kernel
from mcs.errors import McsError
from mcs.planning.forecast import forecast_if_federation_is_small
from mcs.projections.state import State
from mcs.runtime.retry import retry
from mcs.scheduler.busy_signal import BusySignalSender
from mcs.scheduler.name_indexer import maintain_name_index
from mcs.scheduler.rehearsal import rehearse_policy
from mcs.scheduler.scheduler import Scheduler
from mcs.settings import SchedulerSettings

_logger = logging.getLogger(__name__)


async def run_scheduler(
    source: LogSource, settings: SchedulerSettings, process: ProcessSettings
) -> None:
    """Run a scheduler until it is cancelled. It waits for NATS if NATS is unavailable.

    Raises:
        BadSettings: The settings do not allow connecting to NATS.
        LogLost: The log has lost events.
    """
    if kernel.library is None:
        _logger.info(
            "mcs was installed without a C compiler, so placement is slower: install gcc or "
            "clang, then reinstall mcs"
        )
    registry, clock, empty = CollectorRegistry(), SystemClock(), State()
    scheduler: Scheduler | None = None
    connections: list[JetStream] = []

    def get_state() -> State:
        return scheduler.state if scheduler else empty

    def get_unready_reason() -> str:
        if scheduler is None:
            return "not connected to NATS yet"
        return connections[0].connection.unavailable_reason or (
            "" if scheduler.state.term else "starting"
        )

    async with contextlib.AsyncExitStack() as stack:
        register_state_metrics(get_state, clock, registry)
        register_log_size_metrics(
            lambda: scheduler.log_bytes if scheduler else {}, settings.log_limit_bytes, registry
        )
        register_certificate_metric(source, registry)
        await serve_metrics(stack, process, registry, get_unready_reason, connections=connections)
        log = await wait_for_log(stack, source, "mcs scheduler")
        connections.append(log)
        scheduler = Scheduler(
            instrument_event_log(log, clock, registry),
            log,
            clock,
            settings,
            draw_id=generate_id,
            snapshots=log.snapshots,
            fork=ProcessFork(),
            storage=log,
            on_active=freeze_gc,
            forecasts=forecast_if_federation_is_small,
            run_busy_signal=lambda sender: _run_busy_signal(source, sender),
        )
        freeze_gc()
        upkeep = asyncio.create_task(maintain_consumers(log.connection, clock))
        stack.push_async_callback(cancel_until_done, upkeep)
        indexer = asyncio.create_task(
            maintain_name_index(log, log.snapshots.name_index, clock, lambda: scheduler.active)
        )
        stack.push_async_callback(cancel_until_done, indexer)
        await scheduler.run()


async def _run_busy_signal(source: LogSource, sender: BusySignalSender) -> None:
    """Send busy signals from a thread that has its own connection to NATS, until cancelled."""

    async def connect_and_send() -> None:
        async with open_nats(source, name="mcs scheduler (busy signal)") as requests:
            await sender.run_in_other_thread(requests)

    # The scheduler also works without the signal, so an error must not stop the process.
    what = "cannot send busy signals, so a standby may take over during a slow cycle"
    try:
        await run_in_own_thread(
            lambda: retry(connect_and_send, SystemClock(), on=McsError, what=what, wait_s=1.0)
        )
    except Exception:
        _logger.exception(what)


async def run_scheduler_dry_run(
    source: LogSource, scoring_policy: str, process: ProcessSettings
) -> None:
    """Try out a scoring policy on the live log without writing decisions, until cancelled.

    Raises:
        BadSettings: The settings do not allow connecting to NATS.
        LogLost: The log has lost events.
    """
    connections: list[JetStream] = []

    def get_unready_reason() -> str:
        return (
            connections[0].connection.unavailable_reason
            if connections
            else "not connected to NATS yet"
        )

    async with contextlib.AsyncExitStack() as stack:
        await serve_metrics(
            stack, process, CollectorRegistry(), get_unready_reason, connections=connections
        )
        log = await wait_for_log(stack, source, "mcs scheduler --rehearse")
        connections.append(log)
        await rehearse_policy(log, log.snapshots, SystemClock(), scoring_policy)
