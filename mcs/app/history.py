"""Construction of a `History`, the API for querying the log, for NATS or an exported folder."""

from __future__ import annotations

import contextlib
from collections.abc import AsyncGenerator
from pathlib import Path

from mcs.adapters.archive.reader import ExportedEventLog, open_export_parts
from mcs.adapters.process.clock import SystemClock
from mcs.adapters.process.fork import ProcessFork
from mcs.app.log_source import Log, LogSource, open_log
from mcs.query.history import History
from mcs.query.progress import NoticeCallback, ProgressCallback, ignore_progress_or_notice
from mcs.query.reader import LogExportInfo, StateReader


@contextlib.asynccontextmanager
async def connect_history(
    source: LogSource,
    *,
    name: str,
    on_progress: ProgressCallback = ignore_progress_or_notice,
    on_notice: NoticeCallback = ignore_progress_or_notice,
) -> AsyncGenerator[History, None]:
    """Open the log in NATS or in an export folder, and yield a `History` for querying it.

    `name` is the connection name that NATS monitoring shows.

    Raises:
        BadSettings: The source or the credentials are invalid.
        LogLost: The exported log is damaged.
        Unavailable: NATS is unavailable.
    """
    async with open_log(source, name=name) as log:
        yield create_history(
            log, folder=source.folder, on_progress=on_progress, on_notice=on_notice
        )


@contextlib.asynccontextmanager
async def connect_history_parts(
    source: LogSource, *, name: str, on_progress: ProgressCallback = ignore_progress_or_notice
) -> AsyncGenerator[list[History], None]:
    """Open a log like `connect_history`, and yield a `History` for each part, oldest first.

    Only an export with gaps has more than one part.
    """
    async with contextlib.AsyncExitStack() as stack:
        logs: list[Log] = []
        if source.folder:
            for part in open_export_parts(Path(source.folder)):
                stack.push_async_callback(part.close)
                logs.append(part)
        else:
            logs.append(await stack.enter_async_context(open_log(source, name=name)))
        yield [create_history(log, on_progress=on_progress) for log in logs]


def create_history(
    log: Log,
    *,
    folder: str = "",
    on_progress: ProgressCallback = ignore_progress_or_notice,
    on_notice: NoticeCallback = ignore_progress_or_notice,
) -> History:
    """Create a `History` for querying a log that is already open.

    `folder` is the path of an exported log, for use in messages.
    """
    export = storage = None
    if isinstance(log, ExportedEventLog):
        export = LogExportInfo(
            folder=folder or str(log.folder),
            is_complete=not log.manifest.unexported_message_count,
            has_gaps=bool(log.manifest.gaps),
            read_checkpoint=lambda: log.checkpoint,
        )
    else:
        storage = log
    reader = StateReader(
        log=log,
        snapshots=log.snapshots,
        clock=SystemClock(),
        export=export,
        on_progress=on_progress,
        on_notice=on_notice,
    )
    return History(reader, ProcessFork(), storage)
