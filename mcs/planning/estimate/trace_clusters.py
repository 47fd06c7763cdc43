"""Decides which clusters a trace describes, from the optional column `cluster` of its files."""

from __future__ import annotations

import re
import sys
import unicodedata
from typing import Final, NamedTuple

from mcs.names import MAX_CLUSTER_NAME
from mcs.planning.estimate.csv_table import CsvRow
from mcs.planning.limits import check_limit

CLUSTER_COLUMNS: Final = ("cluster", "cluster_name")
_DEFAULT_CLUSTERS: Final = 4
_MAX_CLUSTERS: Final = 1000


class ClusterColumn:
    """The values that the column `cluster` has in the lists of nodes, or in the lists of pods.

    Attributes:
        first_rows: The first row with each value, for error messages.
    """

    def __init__(self) -> None:
        self.first_rows: dict[str, CsvRow] = {}

    def read(self, row: CsvRow) -> str:
        """Record and return a row's value in lowercase, or "" if the row has none."""
        text = next(filter(None, map(row.cells.get, CLUSTER_COLUMNS)), "").casefold()
        value = sys.intern("" if text == "nan" else text)
        self.first_rows.setdefault(value, row)
        count = len(self.first_rows)
        check_limit(count, _MAX_CLUSTERS, "the files name {} clusters", "check the column cluster")
        return value

    def list_values(self) -> list[str]:
        """Return the values that are not empty, in alphabetical order."""
        return sorted(filter(None, self.first_rows))


class TraceClusters(NamedTuple):
    """The clusters to simulate.

    Attributes:
        names: The names of the clusters.
        by_value: The cluster for each value of the column. It is empty if the column is not used.
        note: A sentence that says how nodes and pods get their clusters.
    """

    names: list[str]
    by_value: dict[str, str]
    note: str


def choose_clusters(
    nodes: ClusterColumn, pods: ClusterColumn, requested: int | None, seed: int
) -> TraceClusters:
    """Return the clusters that the files name, unless the user has requested another number.

    Raises:
        BadSettings: A cluster is missing in some rows, is invalid, or has pods but no nodes.
    """
    defining = nodes if nodes.list_values() else pods
    values = defining.list_values()
    if not values or requested not in {None, len(values)}:
        count = requested or _DEFAULT_CLUSTERS
        note = f"Nodes are distributed over {count} clusters, pods at random (seed {seed})."
        note = note if count > 1 else "All nodes are in one cluster."
        if values:
            note += f" The column cluster is ignored because of --clusters {count}."
        return TraceClusters([f"cluster{number + 1}" for number in range(count)], {}, note)
    for column in nodes, pods:
        if column.list_values() and (row := column.first_rows.get("")):
            raise row.build_error("the row has no cluster: name a cluster in every row, or in none")
    for value in sorted(set(pods.list_values()).difference(values)):
        raise pods.first_rows[value].build_error(
            f"no node is in cluster {value}: add its nodes, or use one of {', '.join(values[:20])}"
        )
    by_value = _convert_names(defining)
    note = "The column cluster gives the cluster of each node and pod."
    if defining is pods:
        note = "The nodes name no cluster, so they are divided evenly among the pods' clusters."
    elif not pods.list_values():
        note = f"The pods name no cluster, so each is created in a random cluster (seed {seed})."
    return TraceClusters(list(by_value.values()), by_value, note)


def _convert_names(column: ClusterColumn) -> dict[str, str]:
    """Convert values such as `prod eu` or an ARN to valid cluster names."""
    names: dict[str, str] = {}
    for value in column.list_values():
        letters = unicodedata.normalize("NFKD", value).encode("ascii", "ignore").decode()
        name = re.sub("[^a-z0-9]+", "-", letters)[-MAX_CLUSTER_NAME:].strip("-")
        if not name or name in names.values():
            problem = "differs only slightly from another name" if name else "is not a valid name"
            raise column.first_rows[value].build_error(
                f"cluster {value!r} {problem}: use only the letters a to z, digits and hyphens"
            )
        names[value] = name
    return names
