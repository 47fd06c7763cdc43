"""The style that all tables on the terminal share."""

from __future__ import annotations

from collections.abc import Sequence

from rich import box
from rich.console import JustifyMethod
from rich.table import Table


def table_of(*headings: str, right: Sequence[str] = ()) -> Table:
    """An empty table; the columns in ``right`` are numbers. In a narrow terminal, the widest of the
    other columns are folded.
    """
    table = Table(box=box.SIMPLE_HEAD, header_style="bright_black", pad_edge=False)
    for heading in headings:
        number = heading in right
        justify: JustifyMethod = "right" if number else "left"
        table.add_column(heading, justify=justify, no_wrap=number, overflow="fold")
    return table
