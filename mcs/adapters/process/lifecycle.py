"""Logging, signals and garbage collection of a long-running process."""

from __future__ import annotations

import asyncio
import gc
import logging
import os
import signal
import sys
from collections.abc import Coroutine
from datetime import UTC, datetime
from typing import Any, Final

import msgspec

from mcs.adapters.process.log_rate_limit import LogRateLimit

_SIGNALS: Final = (signal.SIGTERM, signal.SIGINT)
_POD_FIELDS: Final = ("pod", "uid", "placement")  # see ``mcs.runtime.log_fields``
_logger = logging.getLogger(__name__)


def configure_logging(*, form: str, level: str, component: str, cluster: str) -> None:
    """Log to standard error from ``level`` on, as ``plain`` lines or ``json`` objects.

    ``component`` is the process, such as ``agent``; ``cluster`` is empty for a scheduler.
    """
    handler = logging.StreamHandler(sys.stderr)
    handler.setFormatter(
        _Json(component, cluster) if form == "json" else _Plain(cluster or component)
    )
    handler.addFilter(LogRateLimit())
    # Of libraries, only warnings and errors.
    logging.basicConfig(handlers=[handler], level=logging.WARNING, force=True)
    logging.getLogger("mcs").setLevel(level.upper())


async def run_until_signalled(work: Coroutine[Any, Any, None]) -> None:
    """Run ``work``; the first SIGTERM or SIGINT cancels it, a second one exits at once."""
    running, loop = asyncio.create_task(work), asyncio.get_running_loop()

    def signalled(number: int) -> None:
        if running.cancelling():
            os._exit(128 + number)
        _logger.info("%s: stopping; a second signal exits at once", signal.Signals(number).name)
        running.cancel()

    for number in _SIGNALS:
        loop.add_signal_handler(number, signalled, number)
    try:
        await running
    except asyncio.CancelledError:
        if not running.cancelling():  # no signal did it: something that it awaits was cancelled
            raise
    finally:
        for number in _SIGNALS:
            loop.remove_signal_handler(number)


def freeze_gc() -> None:
    """Exclude all present objects from garbage collection; call this when the process is ready.

    They are mostly modules, which stay. A full collection that visits them blocks the event loop,
    and so an agent's admission of pods: for some 45 ms where it was measured. Objects that are
    created later are collected as usual.
    """
    gc.collect()
    gc.freeze()


class _Plain(logging.Formatter):
    def __init__(self, writer: str) -> None:
        super().__init__()
        self._writer = writer

    def format(self, record: logging.LogRecord) -> str:
        """``12:00:01.234 WARNING c1 publisher: append failed …``."""
        time_of_day = _time(record)[11:23]
        where = record.name.rpartition(".")[2]
        # What users wrote must neither look like a line of ours nor command a terminal.
        text = "".join(each if each.isprintable() else "\ufffd" for each in record.getMessage())
        line = f"{time_of_day} {record.levelname:<7} {self._writer} {where}: {text}"
        if record.exc_info:
            line += "\n" + self.formatException(record.exc_info)
        return line


class _Json(logging.Formatter):
    def __init__(self, component: str, cluster: str) -> None:
        super().__init__()
        self._writer = {"component": component, **({"cluster": cluster} if cluster else {})}

    def format(self, record: logging.LogRecord) -> str:
        """One object; ``error`` holds a traceback, if there is one."""
        fields = {
            "time": _time(record),
            "level": record.levelname.lower(),
            **self._writer,
            "logger": record.name,
            "message": record.getMessage(),
            **{name: getattr(record, name) for name in _POD_FIELDS if hasattr(record, name)},
        }
        if record.exc_info:
            fields["error"] = self.formatException(record.exc_info)
        return msgspec.json.encode(fields).decode()


def _time(record: logging.LogRecord) -> str:
    """RFC 3339 in UTC, to the millisecond."""
    moment = datetime.fromtimestamp(record.created, UTC)
    return moment.strftime("%Y-%m-%dT%H:%M:%S.%f")[:-3] + "Z"
