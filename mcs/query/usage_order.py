"""Sorts the rows of `mcs usage`."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.errors import BadSettings
from mcs.projections.usage import UsageHours
from mcs.query.usage import UsageReport

_FIELDS: Final = {
    "gpu": "gpu_hours",
    "cpu": "core_hours",
    "memory": "memory_gib_hours",
    "pods": "pod_hours",
}
"""The field of a row for each column that `--sort-by` accepts, apart from accelerators."""


def validate_sort_column(column: str) -> None:
    """Raise `BadSettings` unless usage can be sorted by a column. An empty name is valid."""
    if column not in {"", "name", *_FIELDS} and "/" not in column:
        raise BadSettings(
            f"cannot sort usage by {column!r}: use {', '.join(_FIELDS)}, name, or the resource "
            "name of an accelerator, such as google.com/tpu"
        )


def sort_usage(report: UsageReport, column: str, by: Sequence[str]) -> UsageReport:
    """Return the report with its rows sorted by descending usage. Equal rows keep their order.

    Args:
        report: The report to sort.
        column: The value of `--sort-by`. If it is empty, the rows are sorted by GPUs, or else by
            the accelerator that the most rows used, or else by CPU.
        by: The fields by which the rows are grouped, which make up the name of a row.
    """
    column = column or _choose_default_column(report.rows)
    if column == "name":
        rows = sorted(report.rows, key=lambda row: [getattr(row, field) for field in by])
    else:
        rows = sorted(report.rows, key=lambda row: -_get_hours(row, column))
    return msgspec.structs.replace(report, rows=rows)


def _choose_default_column(rows: Sequence[UsageHours]) -> str:
    if any(row.gpu_hours for row in rows):
        return "gpu"
    # The hours of different accelerators cannot be compared, because their units differ. Choose the
    # accelerator that appears in the most rows instead.
    accelerators = Counter(name for row in rows for name in row.accelerator_hours)
    return max(sorted(accelerators), key=accelerators.__getitem__, default="cpu")


def _get_hours(row: UsageHours, column: str) -> float:
    if column in _FIELDS:
        return float(getattr(row, _FIELDS[column]))
    return row.accelerator_hours.get(column, 0.0)
