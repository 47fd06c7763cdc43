"""Sorts the rows of `mcs get` as the option `--sort-by` specifies."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from operator import attrgetter
from typing import Any, Final, TypeVar

from mcs.errors import BadSettings
from mcs.quantities import Resources
from mcs.query.get.request import ListedRow
from mcs.query.listings.claims import ClaimRow
from mcs.query.listings.node_capacity import subtract_reserved
from mcs.query.listings.pods import PodRow
from mcs.text.capacity import matches_resource_name

_Row = TypeVar("_Row", bound=ListedRow)

_FIELDS: Final = {
    "pod": (
        *("name", "namespace", "status", "cluster", "node", "age", "created"),
        *("source", "workload", "priority", "user", "reason", "ready", "restarts", "model"),
    ),
    "claim": (
        *("name", "namespace", "status", "cluster", "size", "class", "topology"),
        *("source", "guest", "reason"),
    ),
    "node": ("name", "cluster", "status", "pods", "other-pods", "pool", "model"),
    "cluster": ("name", "status", "nodes", "pods"),
}
# These are the JSONPath expressions that users most often pass to `kubectl get --sort-by`.
_KUBECTL_PATHS: Final = {
    "metadata.name": "name",
    "metadata.namespace": "namespace",
    "metadata.creationtimestamp": "created",
    "spec.nodename": "node",
    "spec.priority": "priority",
    "status.containerstatuses[0].restartcount": "restarts",
    "status.phase": "status",
}
_COMMON_RESOURCES: Final = ("cpu", "memory", "gpu")


def list_sort_keys(kind: str) -> tuple[str, ...]:
    """Return the values of `--sort-by` that are always valid for a kind, such as `pod`."""
    return _FIELDS[kind] if kind == "claim" else (*_FIELDS[kind], *_COMMON_RESOURCES)


def sort_rows(kind: str, rows: Sequence[_Row], sort_by: str) -> Sequence[_Row]:
    """Sort rows by the column `sort_by`. A leading `-`, as in `-age`, reverses the order.

    If `sort_by` is a resource such as `cpu`, pods are sorted by their request for the resource, and
    nodes and clusters are sorted by their free amount of it.

    Raises:
        BadSettings: The rows have no such column or resource.
    """
    if not sort_by or not rows:
        return rows
    word = sort_by.removeprefix("-").strip("{.}").lower()
    word = _KUBECTL_PATHS.get(word, word)
    is_descending = sort_by.startswith("-")
    if word not in _FIELDS[kind]:
        if kind == "claim":
            raise BadSettings(f"cannot sort by {word!r}: use one of {', '.join(_FIELDS[kind])}")
        return sorted(rows, key=_create_resource_key(kind, rows, word), reverse=is_descending)
    if word == "age":
        word, is_descending = "created", not is_descending
    field = "storage_class" if word == "class" else word.replace("-", "_")
    fields = ("status", "display_status") if (kind, word) == ("pod", "status") else (field,)
    return sorted(rows, key=attrgetter(*fields), reverse=is_descending)


def _create_resource_key(kind: str, rows: Sequence[ListedRow], word: str) -> Callable[[Any], int]:
    name = word.removeprefix("free-")
    present = {resource for row in rows for resource in _get_amounts(row)}
    resources = [resource for resource in present if matches_resource_name(name, resource)]
    if not resources and "/" not in name and name not in _COMMON_RESOURCES:
        raise BadSettings(
            f"cannot sort by {word!r}: use one of {', '.join(list_sort_keys(kind))}, "
            "or the name of a resource"
        )
    return lambda row: sum(_get_amounts(row).get(resource, 0) for resource in resources)


def _get_amounts(row: ListedRow) -> Resources:
    assert not isinstance(row, ClaimRow)
    return (
        row.requests if isinstance(row, PodRow) else subtract_reserved(row.free, row.idle_reserved)
    )
