"""The common style of all tables in terminal output, which resembles that of kubectl."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Final

from rich.cells import cell_len
from rich.console import Console, ConsoleOptions, JustifyMethod, RenderResult
from rich.segment import Segment
from rich.table import Table

from mcs.text.styled_text import collapse_to_one_line, replace_control_characters

COLUMN_GAP: Final = 3
"""The number of spaces between two columns, as in the tables of kubectl."""


class _SpacedTable(Table):
    """A table with an empty line above and below it."""

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> RenderResult:
        yield Segment.line()
        yield from super().__rich_console__(console, options)
        yield Segment.line()


def create_table(*headings: str, right: Sequence[str] = (), spaced: bool = True) -> Table:
    """Create an empty table for a report.

    Args:
        *headings: The headings of the columns.
        right: The headings of the columns that contain numbers, which are aligned to the right and
            never wrapped. In a narrow terminal, the other columns are wrapped at spaces.
        spaced: Whether to print an empty line above and below the table.
    """
    table = (_SpacedTable if spaced else Table)(
        box=None, header_style="bright_black", padding=(0, COLUMN_GAP, 0, 0), pad_edge=False
    )
    for heading in headings:
        is_numeric = heading in right
        justify: JustifyMethod = "right" if is_numeric else "left"
        table.add_column(heading, justify=justify, no_wrap=is_numeric, overflow="fold")
    return table


def align_columns(rows: Sequence[Sequence[str]]) -> Iterator[str]:
    """Format rows of plain text as lines with left-aligned columns.

    This function is much faster than `create_table`, so it suits listings of any length. It
    replaces control characters and line breaks, and it never wraps or truncates a cell.
    """
    columns = [_sanitize_column(column) for column in zip(*rows, strict=True)]
    padded = [_pad_column(column) for column in columns[:-1]]
    for cells in zip(*padded, *columns[-1:], strict=True):
        yield "".join(cells).rstrip()


def _sanitize_column(cells: Sequence[str]) -> Sequence[str]:
    if "".join(cells).isprintable():
        return cells
    return [replace_control_characters(collapse_to_one_line(cell)) for cell in cells]


def _pad_column(cells: Sequence[str]) -> list[str]:
    """Pad the cells of a column to the same width, including the gap to the next column."""
    # Some characters take two positions in a terminal, but measuring them is slow.
    widths = list(map(len if "".join(cells).isascii() else cell_len, cells))
    column_width = max(widths) + COLUMN_GAP
    return [cell + " " * (column_width - width) for cell, width in zip(cells, widths, strict=True)]
