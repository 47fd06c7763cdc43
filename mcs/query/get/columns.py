"""The columns of the tables that `mcs get` prints.

As in kubectl, an empty cell is `<none>`, and a column with sentences comes last. Tools such as
`awk` can therefore split a line into its cells.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import cache, partial
from operator import attrgetter
from typing import Any, Final, NamedTuple

from mcs.accelerators import is_accelerator, list_accelerators
from mcs.kubernetes.volumes.sizes import format_size
from mcs.projections.run_history import parse_timestamp
from mcs.quantities import CPU, MEMORY
from mcs.query.get.model_table import format_model_table, needs_model_table
from mcs.query.get.request import CapacityTotal, ListedRow
from mcs.query.listings.claims import ClaimRow
from mcs.query.listings.clusters import ClusterRow
from mcs.query.listings.node_capacity import subtract_reserved
from mcs.query.listings.nodes import NodeRow, NodeStatus
from mcs.query.listings.pods import PodRow, PodStatus
from mcs.text.amounts import format_amount
from mcs.text.capacity import (
    format_age,
    format_free_of_total,
    format_rounded_amount,
    shorten_resource_names,
)

MAX_ACCELERATOR_COLUMNS: Final = 2
"""The most accelerator types that get separate columns. With more, all share one column."""


class ListingColumn(NamedTuple):
    """A table column, which has a heading and a function that formats the cell for a given row."""

    heading: str
    format_cell: Callable[[Any], str]


def find_accelerators(rows: Iterable[ListedRow]) -> set[str]:
    """Return the accelerators that the listed pods request, or that the nodes or clusters have."""
    names = {name for row in rows for name, amount in _get_amounts(row).items() if amount}
    return set(filter(is_accelerator, names))


def build_pod_columns(
    accelerators: Collection[str],
    time_ns: int,
    *,
    is_wide: bool,
    with_namespace: bool,
    with_source: bool,
) -> list[ListingColumn]:
    """Return the columns of `mcs get pods`. AGE is the pod's age at the Unix time `time_ns`."""

    @cache
    def format_creation_time(created: str) -> str:
        created_s = parse_timestamp(created)
        return "<unknown>" if created_s is None else format_age(time_ns // 10**9 - created_s)

    fields = ["namespace"] if with_namespace else []
    columns = [
        *map(_create_field_column, (*fields, "name")),
        ListingColumn(
            "READY", lambda row: f"{row.ready}/{row.containers}" if row.containers else "-"
        ),
        ListingColumn("STATUS", lambda row: row.display_status or str(row.status)),
        ListingColumn("RESTARTS", _format_restarts),
        *map(_create_field_column, ("cluster", "node")),
        ListingColumn("AGE", lambda row: format_creation_time(row.created)),
    ]
    if is_wide or with_source:
        columns.append(_create_field_column("source"))
    if is_wide:
        columns += [
            _create_field_column("workload"),
            *_build_resource_columns("", accelerators, _format_request),
            *([_create_field_column("model")] if accelerators else []),
            *map(_create_field_column, ("priority", "user", "reason")),
        ]
    return columns


def build_claim_columns(
    *, is_wide: bool, with_namespace: bool, with_source: bool
) -> list[ListingColumn]:
    """Return the columns for claims."""
    fields = ["namespace"] if with_namespace else []
    columns = [
        *map(_create_field_column, (*fields, "name", "status", "cluster")),
        ListingColumn(
            "SIZE", lambda row: min(format_size(row.size), format_amount(MEMORY, row.size), key=len)
        ),
        ListingColumn("CLASS", attrgetter("storage_class")),
        _create_field_column("topology"),
    ]
    if is_wide or with_source:
        columns.append(_create_field_column("source"))
    if is_wide:
        columns += map(_create_field_column, ("guest", "reason"))
    return columns


def find_accelerator_details(rows: Iterable[ListedRow]) -> set[str]:
    """Return which of the optional columns `model` and `reserved` have a value in some row."""
    found = [e for row in rows if isinstance(row, NodeRow | ClusterRow) for e in row.accelerators]
    return {"model" for each in found if each.has_model} | {
        "reserved" for each in found if each.idle_reserved
    }


def build_node_columns(
    accelerators: Collection[str], details: Collection[str] = (), *, is_wide: bool
) -> list[ListingColumn]:
    """Return the columns for nodes. `details` is a result of `find_accelerator_details`."""
    columns = [
        *map(_create_field_column, ("cluster", "name")),
        ListingColumn("STATUS", _format_node_status),
        _create_field_column("pods"),
        *_build_resource_columns("FREE-", accelerators, _format_capacity),
        *([ListingColumn("RESERVED", _format_reserved)] if "reserved" in details else []),
        *([_create_field_column("model")] if "model" in details else []),
        _create_field_column("other_pods"),
    ]
    if is_wide:
        columns += [
            _create_field_column("pool"),
            ListingColumn("RESERVED-FOR", lambda row: ",".join(row.reserved_for)),
            ListingColumn("TAINTS", lambda row: ",".join(row.taints)),
        ]
    return columns


def build_cluster_columns(
    accelerators: Collection[str], details: Collection[str] = (), *, is_wide: bool
) -> list[ListingColumn]:
    """Return the columns for clusters. `details` is a result of `find_accelerator_details`."""
    columns = [
        *map(_create_field_column, ("name", "status")),
        ListingColumn("NODES", lambda row: f"{row.ready_nodes}/{row.nodes}"),
        _create_field_column("pods"),
        *_build_resource_columns("FREE-", accelerators, _format_capacity),
        *([ListingColumn("RESERVED", _format_reserved)] if "reserved" in details else []),
        *([ListingColumn("FREE-BY-MODEL", _format_models)] if "model" in details else []),
    ]
    if is_wide:
        columns += [
            ListingColumn("ROLES", lambda row: ",".join(row.roles)),
            ListingColumn("VERSION", attrgetter("kubernetes")),
            ListingColumn("LABELS", lambda row: _format_labels(row.labels)),
            ListingColumn("CONDITIONS", lambda row: ", ".join(row.conditions)),
        ]
    return columns


def add_label_columns(
    columns: Sequence[ListingColumn], keys: Sequence[str], *, show_labels: bool
) -> list[ListingColumn]:
    """Add the columns of `--label-columns` and `--show-labels`, with the headings of kubectl."""

    def get_label(key: str, row: NodeRow | ClusterRow) -> str:
        return row.labels.get(key, "")

    added = [ListingColumn(key.rpartition("/")[2].upper(), partial(get_label, key)) for key in keys]
    if show_labels and all(column.heading != "LABELS" for column in columns):
        added.append(ListingColumn("LABELS", lambda row: _format_labels(row.labels)))
    return sorted((*columns, *added), key=lambda column: column.heading == "CONDITIONS")


def format_cells(
    columns: Sequence[ListingColumn], rows: Sequence[ListedRow], *, empty: str = "<none>"
) -> list[list[str]]:
    """Return the cells of each row, with the text `empty` in the cells that have no value."""
    formatters = [column.format_cell for column in columns]
    return [[format_cell(row) or empty for format_cell in formatters] for row in rows]


def describe_total(total: CapacityTotal) -> list[str]:
    """Return the lines that describe the free capacity of all listed nodes or clusters."""
    by_model = needs_model_table(total.accelerators)
    available = subtract_reserved(total.free, total.idle_reserved)
    amounts = (
        f"{format_free_of_total(name, available, total.allocatable)} {name}"
        for name in (*(each.resource for each in total.accelerators if not by_model), CPU, MEMORY)
    )
    line = f"Free in total: {', '.join(amounts)}"
    if reserved := [name for name in (CPU, MEMORY) if total.idle_reserved.get(name)]:
        parts = (
            f"{format_rounded_amount(name, total.idle_reserved[name])} {name}" for name in reserved
        )
        line += f" (reserved: {', '.join(parts)})"
    return [line, "", *format_model_table(total.accelerators)] if by_model else [line]


def _format_restarts(row: PodRow) -> str:
    has_not_run = row.status in {PodStatus.PENDING, PodStatus.SCHEDULING_GATED, PodStatus.STARTING}
    return str(row.restarts) if row.containers or row.restarts or has_not_run else "-"


def _format_node_status(row: NodeRow) -> str:
    if not row.cordoned:
        return str(row.status)
    condition = NodeStatus.READY if row.status is NodeStatus.SCHEDULING_DISABLED else row.status
    return f"{condition},{NodeStatus.SCHEDULING_DISABLED}"


def _format_reserved(row: NodeRow | ClusterRow) -> str:
    reserved = [each for each in row.accelerators if each.idle_reserved]
    if len({each.resource for each in row.accelerators}) > 1 and reserved:
        return ",".join(f"{each.model}={each.idle_reserved}" for each in reserved)
    return str(sum(each.idle_reserved for each in reserved)) if row.accelerators else ""


def _format_models(row: ClusterRow) -> str:
    return ",".join(
        f"{each.model}={each.available}/{each.allocatable}" for each in row.accelerators
    )


def _create_field_column(field: str) -> ListingColumn:
    return ListingColumn(field.upper().replace("_", "-"), lambda row: str(getattr(row, field)))


def _build_resource_columns(
    prefix: str, accelerators: Collection[str], format_resource: Callable[[str, Any], str]
) -> list[ListingColumn]:
    """Return the columns for CPU, memory and accelerators, whose headings start with `prefix`."""
    short_names = shorten_resource_names((CPU, MEMORY, *sorted(accelerators)))
    has_shared_column = len(accelerators) > MAX_ACCELERATOR_COLUMNS
    columns = [
        ListingColumn(prefix + short_names[name].upper(), partial(format_resource, name))
        for name in ((CPU, MEMORY) if has_shared_column else short_names)
    ]

    def format_accelerators(row: ListedRow) -> str:
        names = list_accelerators(_get_amounts(row))
        return ",".join(f"{short_names[name]}={format_resource(name, row)}" for name in names)

    if has_shared_column:
        columns.append(ListingColumn(f"{prefix}ACCELERATORS", format_accelerators))
    return columns


def _format_request(resource: str, row: PodRow) -> str:
    amount = row.requests.get(resource)
    return format_amount(resource, amount) if amount else ""


def _format_capacity(resource: str, row: NodeRow | ClusterRow) -> str:
    if not row.allocatable.get(resource):
        return ""
    return format_free_of_total(
        resource, subtract_reserved(row.free, row.idle_reserved), row.allocatable
    )


def _format_labels(labels: Mapping[str, str]) -> str:
    return ",".join(f"{key}={value}" for key, value in sorted(labels.items()))


def _get_amounts(row: ListedRow) -> Mapping[str, int]:
    if isinstance(row, ClaimRow):
        return {}
    return row.requests if isinstance(row, PodRow) else row.allocatable
