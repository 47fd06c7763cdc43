"""Layout that wraps text only at spaces, so that a name always stays on one line.

By default, rich splits or truncates a word that is wider than its column. The functions here give
each text and table at least the width that its longest words need.
"""

from __future__ import annotations

import copy
import dataclasses
from collections.abc import Iterable
from typing import Final

from rich.console import Console, ConsoleOptions, Group, RenderableType
from rich.measure import Measurement
from rich.padding import Padding
from rich.table import Column, Table

UNLIMITED_WIDTH: Final = 1_000_000
"""A width that no line of output reaches."""


def keep_words_whole(
    console: Console, renderable: RenderableType, options: ConsoleOptions
) -> tuple[RenderableType, ConsoleOptions]:
    """Return a renderable and options with which rich does not split or truncate any word.

    If the words do not fit in `options.max_width`, the lines become longer than that width.
    """
    if isinstance(renderable, Table):
        return _fit_table(console, renderable, options)
    # Leave a rich `Group` unchanged. Its members are rendered one by one, so a long word needs to
    # widen only the member that contains it.
    if isinstance(renderable, Group):
        return renderable, options
    size = _measure(console, renderable)
    # rich fills a padded block with spaces up to the available width, which is huge when the output
    # goes to a pipe. Limit the width to that of the content.
    if isinstance(renderable, Padding) and options.max_width == UNLIMITED_WIDTH:
        return renderable, options.update_width(max(size.maximum, 1))
    return renderable, options.update_width(max(options.max_width, size.minimum))


def _fit_table(
    console: Console, table: Table, options: ConsoleOptions
) -> tuple[Table, ConsoleOptions]:
    """Return a copy of a table with fixed column widths, and options that are wide enough."""
    sizes = [_measure_column(console, column) for column in table.columns]
    widths = [size.maximum for size in sizes]
    available = options.max_width - _measure_gaps(table)
    # Narrow the widest columns one character at a time until the table fits. Skip this step if the
    # table cannot fit at all, because wrapping would then only make it harder to read.
    if sum(size.minimum for size in sizes) <= available:
        for _ in range(sum(widths) - available):
            wrappable = (index for index, size in enumerate(sizes) if widths[index] > size.minimum)
            widths[max(wrappable, key=widths.__getitem__)] -= 1
    fitted = copy.copy(table)
    fitted.columns = [
        dataclasses.replace(column, width=width)
        for column, width in zip(table.columns, widths, strict=True)
    ]
    return fitted, options.update_width(UNLIMITED_WIDTH)


def _measure(console: Console, renderable: RenderableType) -> Measurement:
    """Return the minimum width (wrapped at every space) and the maximum width (not wrapped)."""
    if isinstance(renderable, Table):
        sizes = [_measure_column(console, column) for column in renderable.columns]
        gaps = _measure_gaps(renderable)
        return Measurement(
            gaps + sum(size.minimum for size in sizes), gaps + sum(size.maximum for size in sizes)
        )
    if isinstance(renderable, Padding):
        inner, extra = _measure(console, renderable.renderable), renderable.left + renderable.right
        return Measurement(inner.minimum + extra, inner.maximum + extra)
    if isinstance(renderable, Group):
        return _measure_widest(console, renderable.renderables)
    return Measurement.get(console, console.options.update_width(UNLIMITED_WIDTH), renderable)


def _measure_widest(console: Console, renderables: Iterable[RenderableType]) -> Measurement:
    sizes = [Measurement(1, 1), *(_measure(console, each) for each in renderables)]
    return Measurement(max(size.minimum for size in sizes), max(size.maximum for size in sizes))


def _measure_column(console: Console, column: Column) -> Measurement:
    size = _measure_widest(console, (column.header, *column.cells))
    return Measurement(size.maximum, size.maximum) if column.no_wrap else size


def _measure_gaps(table: Table) -> int:
    """Return the total width of the padding between and around the columns of a table."""
    _, right, _, left = table.padding
    return (left + right) * max(0, len(table.columns) - (0 if table.pad_edge else 1))
