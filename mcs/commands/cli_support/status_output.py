"""Prints the status of the federation, for `mcs status` and `mcs replay`."""

from __future__ import annotations

from mcs.app.log_source import LogSource
from mcs.commands.cli_support.output import SanitizingConsole, echo_json
from mcs.commands.cli_support.queries import run_query
from mcs.query.history import History
from mcs.query.status.log_size import LogSize
from mcs.query.status.model import FederationStatus
from mcs.query.status.status_table import (
    format_checkpoint_line,
    format_export_heading,
    format_log_size,
    format_status,
)
from mcs.text.amounts import format_clock_time
from mcs.text.rich_text import to_rich_text
from mcs.text.styled_text import build_text


def print_status(source: LogSource, *, as_json: bool, at: str = "") -> None:
    """Print the status at a point in time, by default at the end of the log."""

    async def read(history: History) -> tuple[FederationStatus, int, LogSize | None]:
        moment = await history.locate(at)
        status = await history.status(moment)
        return status, moment.time_ns, None if at or as_json else await history.size()

    status, time_ns, size = run_query(source, read)
    if as_json:
        echo_json(status)
        return
    console = SanitizingConsole()
    if at:
        console.print(
            to_rich_text(
                build_text("As it was at ", f"{format_clock_time(time_ns, date=True)} UTC")
            )
        )
    elif source.folder:
        console.print(format_export_heading(source.folder, time_ns))
    # Do not crop long lines, because users copy the suggested commands.
    console.print(format_status(status), crop=False)
    if size is not None:
        console.print(format_log_size(size))
    console.print(format_checkpoint_line(status.checkpoint), soft_wrap=True)
