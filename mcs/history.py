"""The Python API for analyzing and auditing an event log. See docs/reference/python-api.md."""

from __future__ import annotations

import os
from contextlib import AbstractAsyncContextManager

from mcs.app.history import connect_history
from mcs.app.log_source import LogSource
from mcs.errors import BadSettings
from mcs.projections.state import Listener
from mcs.query.errors import NotInLog
from mcs.query.history import History
from mcs.query.listings.nodes import NodeFilter
from mcs.query.listings.pods import PodFilter
from mcs.query.progress import NoticeCallback, ProgressCallback, ignore_progress_or_notice
from mcs.query.what_if import WhatIfScenarios

__all__ = [
    "History",
    "Listener",
    "NodeFilter",
    "NotInLog",
    "PodFilter",
    "WhatIfScenarios",
    "open_history",
]


def open_history(
    folder: str | os.PathLike[str] = "",
    *,
    nats: str = "",
    nats_dir: str | os.PathLike[str] = "",
    on_progress: ProgressCallback = ignore_progress_or_notice,
    on_notice: NoticeCallback = ignore_progress_or_notice,
) -> AbstractAsyncContextManager[History]:
    """Open an event log for reading. Use the result with `async with`.

    Without arguments, this connects to NATS with the credentials in ~/.config/mcs/nats.

    Args:
        folder: A folder that `mcs export` wrote, to be read instead of NATS.
        nats: The URLs of the NATS servers, separated by commas, as in `--nats`.
        nats_dir: A folder with credentials for NATS, as in `--nats-dir`.
        on_progress: A function that receives the progress of long queries.
        on_notice: A function that receives a warning if a result is incomplete.

    Raises:
        BadSettings: The folder, the URLs or the credentials are invalid.
        LogLost: The exported log is damaged.
        Unavailable: NATS is unavailable.
    """
    if folder and (nats or nats_dir):
        raise BadSettings(
            "open_history takes either a folder or the NATS options (nats, nats_dir), "
            "but both were given: pass only one of the two"
        )
    source = LogSource(folder=os.fspath(folder), url=nats, nats_dir=os.fspath(nats_dir))
    return connect_history(source, name="mcs.history", on_progress=on_progress, on_notice=on_notice)
