"""A table of all elected pods that can be searched, grouped, sorted and read page by page."""

from __future__ import annotations

from typing import Any, Final

import msgspec
import numpy as np
import numpy.typing as npt

from mcs.errors import BadSettings
from mcs.projections.state import State
from mcs.quantities import CPU, MEMORY, Resources, sum_amounts
from mcs.query.listings.pod_columns import Indexes, PodColumns
from mcs.query.listings.pods import PodFilter, PodRow, PodStatus, list_pods

_SORTABLE_FIELDS: Final = tuple(
    field for field in PodRow.__struct_fields__ if field not in {"uid", "requests"}
)
_NOT_ENDED: Final = PodFilter(
    statuses=tuple(set(PodStatus) - {PodStatus.SUCCEEDED, PodStatus.FAILED})
)
_MAX_NAMESPACES: Final = 1000


class PageRequest(msgspec.Struct, frozen=True, kw_only=True):
    """The order of a table's rows, and the rows to return.

    `sort` is a field of the rows or the name of a resource, or empty for the default order.
    """

    sort: str = ""
    is_descending: bool = False
    offset: int = 0
    limit: int = 50

    @property
    def rows(self) -> slice:
        """The slice of the sorted rows that the page contains."""
        return slice(self.offset, self.offset + self.limit)

    @property
    def sorts_by_resource(self) -> bool:
        """Whether `sort` is the name of a resource."""
        return self.sort in {CPU, MEMORY} or "/" in self.sort

    def sort_and_paginate(self, keys: npt.NDArray[Any]) -> Indexes:
        """Return the indexes of the rows that belong on this page, in the order of display.

        `keys` contains one numeric sort key for each row of the whole table. The rows are sorted by
        these keys, and `offset` and `limit` then select the page.
        """
        return np.argsort(-keys if self.is_descending else keys, kind="stable")[self.rows]


class WorkloadRow(msgspec.Struct, frozen=True, kw_only=True):
    """The matching pods of one workload. A pod without a workload has a row of its own.

    Attributes:
        pods: The number of pods.
        statuses: The number of pods with each status.
        clusters: The clusters in which the pods run or ran.
        requests: The total requests of the pods that have not ended.
        created: The creationTimestamp of the oldest pod.
        reason: The reason why the pod that needs the most attention is not running, if any.
        pod: The only pod, or None if there are several.
        display_statuses: The number of pods with each STATUS of kubectl.
        restarts: The total restarts of the pods.
    """

    source: str
    namespace: str
    workload: str
    pods: int
    statuses: dict[PodStatus, int]
    clusters: list[str]
    requests: Resources
    created: str
    reason: str
    pod: PodRow | None
    display_statuses: dict[str, int] = {}
    restarts: int = 0


class PodPage(msgspec.Struct, frozen=True, kw_only=True):
    """One page of the table of pods. If pods are grouped, its rows are `workloads`, not `pods`.

    Attributes:
        time_ms: The Unix time that the table shows.
        total: The number of pods that match the filter.
        count: The number of rows on all pages.
        statuses: The number of matching pods with each status. The filter by status is ignored for
            these counts.
        namespaces: The namespaces that have elected pods, regardless of the filter.
    """

    time_ms: int
    total: int
    count: int
    statuses: dict[PodStatus, int]
    namespaces: list[str]
    pods: list[PodRow] = []
    workloads: list[WorkloadRow] = []


class PodTable:
    """The rows of all elected pods at one point in time.

    A table is immutable, and keeps no reference to the `State` from which it was built. It
    therefore remains valid when later events modify that state.
    """

    def __init__(self, state: State) -> None:
        rows = list_pods(state)
        self._time_ms = state.now_ns // 1_000_000
        self._columns = PodColumns(rows)
        self._has_not_ended = self._columns.match(_NOT_ENDED)
        # The pods that need attention come first, so unhealthy pods precede other Running pods.
        is_unhealthy = np.array([row.is_unhealthy for row in rows], np.int32)
        self._status_ranks = 2 * self._columns.fields["status"].codes - is_unhealthy
        # When pods are grouped by workload, a row's title is the workload's name, or the pod's name
        # if the pod has no workload. Precompute the alphabetical rank of each title for sorting.
        titles = [row.workload.rpartition("/")[2] or row.name for row in rows]
        ranks = {title: rank for rank, title in enumerate(sorted(set(titles)))}
        self._title_ranks = np.array([ranks[title] for title in titles], np.int32)

    def __len__(self) -> int:
        return len(self._columns)

    def read_page(self, wanted: PodFilter, page: PageRequest, *, by_workload: bool) -> PodPage:
        """Return a page of the pods that match a filter, or of their workloads.

        Raises:
            BadSettings: The rows cannot be sorted by the requested field.
        """
        columns = self._columns
        in_any_status = columns.match(msgspec.structs.replace(wanted, statuses=()))
        pods = np.flatnonzero(in_any_status & columns.match(PodFilter(statuses=wanted.statuses)))
        result = PodPage(
            time_ms=self._time_ms,
            total=len(pods),
            count=len(pods),
            statuses=dict(columns.count_values("status", np.flatnonzero(in_any_status))),
            namespaces=columns.fields["namespace"].values[:_MAX_NAMESPACES],
        )
        if by_workload:
            count, workloads = self._read_workloads(pods, page)
            return msgspec.structs.replace(result, count=count, workloads=workloads)
        shown = pods[page.sort_and_paginate(self._get_sort_keys(page)[pods])]
        return msgspec.structs.replace(result, pods=list(map(columns.get_row, shown.tolist())))

    def _read_workloads(self, pods: Indexes, page: PageRequest) -> tuple[int, list[WorkloadRow]]:
        """Group pods by workload, and return the number of workloads and one page of rows."""
        # After this sort, the pods of each workload are next to each other.
        pods = pods[np.argsort(self._columns.workloads[pods], kind="stable")]
        _, starts, sizes = np.unique(
            self._columns.workloads[pods], return_index=True, return_counts=True
        )
        keys: npt.NDArray[Any]
        if page.sort == "pods":
            keys = sizes
        elif page.sort in {"name", "workload"}:
            keys = self._title_ranks[pods[starts]]
        elif page.sort == "restarts":
            keys = np.add.reduceat(
                self._columns.fields["restarts"].evaluate(float, np.float64)[pods], starts
            )
        elif page.sorts_by_resource:
            keys = np.add.reduceat((self._get_sort_keys(page) * self._has_not_ended)[pods], starts)
        else:
            keys = np.minimum.reduceat(self._get_sort_keys(page)[pods], starts)
        shown = page.sort_and_paginate(keys)
        groups = (
            pods[start : start + size]
            for start, size in zip(starts[shown], sizes[shown], strict=True)
        )
        return len(starts), list(map(self._summarize_workload, groups))

    def _get_sort_keys(self, page: PageRequest) -> npt.NDArray[Any]:
        """Return a numeric sort key for each pod, for the field or resource in `page.sort`."""
        if not page.sort:
            return np.arange(len(self))
        if page.sorts_by_resource:
            requests = self._columns.fields["requests"]
            return requests.evaluate(lambda amounts: amounts.get(page.sort, 0), np.float64)
        if page.sort == "status":
            return self._status_ranks
        field = "cluster" if page.sort == "clusters" else page.sort
        if field not in _SORTABLE_FIELDS:
            fields = ", ".join(_SORTABLE_FIELDS)
            raise BadSettings(f"cannot sort pods by {field!r}: use a resource, or one of {fields}")
        return self._columns.fields[field].codes

    def _summarize_workload(self, pods: Indexes) -> WorkloadRow:
        columns = self._columns
        most_urgent = columns.get_row(pods[np.argmin(self._status_ranks[pods])])
        requests = columns.count_values("requests", pods[self._has_not_ended[pods]])
        return WorkloadRow(
            source=most_urgent.source,
            namespace=most_urgent.namespace,
            workload=most_urgent.workload,
            pods=len(pods),
            statuses=dict(columns.count_values("status", pods)),
            clusters=[cluster for cluster, _ in columns.count_values("cluster", pods) if cluster],
            requests=sum_amounts(
                {name: amount * count for name, amount in amounts.items()}
                for amounts, count in requests
            ),
            created=columns.count_values("created", pods)[0][0],
            reason=most_urgent.reason,
            pod=most_urgent if len(pods) == 1 else None,
            display_statuses=dict(columns.count_values("display_status", pods)),
            restarts=sum(each * count for each, count in columns.count_values("restarts", pods)),
        )
