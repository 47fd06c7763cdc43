"""The rows of many pods, stored as arrays so that they can be filtered and sorted quickly.

Most fields have few distinct values. A column stores these values once, and stores only a number
for each pod. A condition is then evaluated once for each value, and sorting compares integers.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from operator import attrgetter
from typing import Any, Final, NamedTuple

import numpy as np
import numpy.typing as npt

from mcs.query.listings.pods import PodFilter, PodRow, PodStatus

Indexes = npt.NDArray[np.intp]

_STATUS_RANKS: Final = {status: rank for rank, status in enumerate(PodStatus)}


class DictionaryEncodedColumn(NamedTuple):
    """One field of all pods, stored as a list of distinct values and an index for each pod.

    Attributes:
        values: The distinct values, in the order in which the field is sorted.
        codes: For each pod, the index of its value in `values`.
    """

    values: list[Any]
    codes: npt.NDArray[np.int32]

    def evaluate(self, function: Callable[[Any], Any], dtype: type) -> npt.NDArray[Any]:
        """Call `function` once for each distinct value, and return the result for each pod."""
        return np.fromiter(map(function, self.values), dtype, len(self.values))[self.codes]


class PodColumns:
    """An unchangeable list of pods, with a `DictionaryEncodedColumn` for each field of `PodRow`.

    Attributes:
        fields: The columns, by field name.
        workloads: For each pod, an integer that identifies its workload. Each pod without a
            workload gets a unique integer. The integers are assigned in the order in which the
            workloads first occur.
    """

    def __init__(self, rows: Sequence[PodRow]) -> None:
        self.fields = {
            field: _encode_column(field, list(map(attrgetter(field), rows)))
            for field in PodRow.__struct_fields__
        }
        self.workloads = _number_in_order(
            [(row.source, row.namespace, row.workload) if row.workload else row.uid for row in rows]
        )

    def __len__(self) -> int:
        return len(self.workloads)

    def get_row(self, index: int) -> PodRow:
        """Return the row of one pod."""
        fields = self.fields.items()
        return PodRow(**{field: values[codes[index]] for field, (values, codes) in fields})

    def match(self, wanted: PodFilter) -> npt.NDArray[np.bool_]:
        """Return for each pod whether it matches a filter."""
        matches = np.ones(len(self), np.bool_)
        for fields, accepts in wanted.list_conditions():
            by_field = [self.fields[field].evaluate(accepts, np.bool_) for field in fields]
            matches &= np.logical_or.reduce(by_field)
        return matches

    def count_values(self, field: str, pods: Indexes) -> list[tuple[Any, int]]:
        """Count how many of the given pods have each value of a field, sorted by value."""
        values, codes = self.fields[field]
        present, counts = np.unique(codes[pods], return_counts=True)
        return [(values[code], count) for code, count in zip(present, counts.tolist(), strict=True)]


def _encode_column(field: str, values: list[Any]) -> DictionaryEncodedColumn:
    if field == "requests":
        # The values of a column must be hashable and sortable, but requests are dictionaries.
        # Convert each dictionary to a tuple of its items, and convert it back afterwards.
        distinct, codes = _encode_column("", [tuple(each.items()) for each in values])
        return DictionaryEncodedColumn(list(map(dict, distinct)), codes)
    distinct = sorted(set(values), key=_STATUS_RANKS.__getitem__ if field == "status" else None)
    positions = {value: position for position, value in enumerate(distinct)}
    return DictionaryEncodedColumn(
        distinct, np.array([positions[value] for value in values], np.int32)
    )


def _number_in_order(keys: Sequence[object]) -> Indexes:
    numbers: dict[object, int] = {}
    return np.array([numbers.setdefault(key, len(numbers)) for key in keys], np.intp)
