"""The common style of all tables in terminal output."""

from __future__ import annotations

from collections.abc import Sequence

from rich import box
from rich.console import JustifyMethod
from rich.table import Table


def create_table(*headings: str, right: Sequence[str] = ()) -> Table:
    """Create an empty table in which the columns named in `right` are right-aligned numbers.

    In a narrow terminal, the widest of the other columns are wrapped.
    """
    table = Table(box=box.SIMPLE_HEAD, header_style="bright_black", pad_edge=False)
    for heading in headings:
        is_numeric = heading in right
        justify: JustifyMethod = "right" if is_numeric else "left"
        table.add_column(heading, justify=justify, no_wrap=is_numeric, overflow="fold")
    return table
