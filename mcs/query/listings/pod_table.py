"""A table of all elected pods that can be searched, grouped, sorted and read page by page."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Sequence
from functools import cached_property
from operator import attrgetter
from typing import Any, Final

import msgspec

from mcs.errors import BadSettings
from mcs.quantities import CPU, MEMORY, Resources, sum_amounts
from mcs.query.listings.pods import PodFilter, PodRow, PodStatus, select_pods

_STATUS_RANKS: Final = {status: rank for rank, status in enumerate(PodStatus)}
_TEXT_FIELDS: Final = ("name", "namespace", "source", "workload", "user", "cluster", "node")
_SORTABLE_FIELDS: Final = (*_TEXT_FIELDS, "priority", "created", "reason")
_ENDED: Final = frozenset({PodStatus.SUCCEEDED, PodStatus.FAILED})
_MAX_NAMESPACES: Final = 1000
_get_status: Final = attrgetter("status")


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


class WorkloadRow(msgspec.Struct, frozen=True, kw_only=True):
    """The matching pods of one workload. A pod without a workload has a row of its own.

    Attributes:
        pods: The number of pods.
        statuses: The number of pods with each status.
        clusters: The clusters in which the pods run or ran.
        requests: The total requests of the pods that have not ended.
        created: The creationTimestamp of the oldest pod.
        pod: The pod that needs the most attention, such as a Pending pod.
    """

    source: str
    namespace: str
    workload: str
    pods: int
    statuses: dict[PodStatus, int]
    clusters: list[str]
    requests: Resources
    created: str
    pod: PodRow


class PodPage(msgspec.Struct, frozen=True, kw_only=True):
    """One page of the table of pods, which has either `pods` or `workloads`.

    Attributes:
        time_ms: The Unix time that the table shows.
        total: The number of pods that match the filter.
        count: The number of rows on all pages.
        statuses: The number of pods with each status that match the other parts of the filter.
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

    A table does not change. It does not refer to the state either, so the state can move on.
    """

    def __init__(self, rows: list[PodRow], time_ms: int) -> None:
        """Create a table from rows in the default order of `list_pods`."""
        self._rows = rows
        self._time_ms = time_ms

    def __len__(self) -> int:
        return len(self._rows)

    def read_page(self, wanted: PodFilter, page: PageRequest, *, by_workload: bool) -> PodPage:
        """Return a page of the pods that match a filter, or of their workloads.

        Raises:
            BadSettings: The rows cannot be sorted by the requested field.
        """
        rows = select_pods(self._rows, msgspec.structs.replace(wanted, statuses=()))
        statuses = _count_statuses(rows)
        rows = select_pods(rows, PodFilter(statuses=wanted.statuses))
        result = PodPage(
            time_ms=self._time_ms,
            total=len(rows),
            count=len(rows),
            statuses=statuses,
            namespaces=self._namespaces,
        )
        if not by_workload:
            if page.sort:
                rows = sorted(rows, key=_get_pod_sort_key(page), reverse=page.is_descending)
            return msgspec.structs.replace(result, pods=rows[page.rows])
        groups = _group_by_workload(rows)
        if page.sort:
            groups.sort(key=_get_workload_sort_key(page), reverse=page.is_descending)
        workloads = [_summarize_workload(each) for each in groups[page.rows]]
        return msgspec.structs.replace(result, count=len(groups), workloads=workloads)

    @cached_property
    def _namespaces(self) -> list[str]:
        return list(dict.fromkeys(map(attrgetter("namespace"), self._rows)))[:_MAX_NAMESPACES]


def _count_statuses(rows: Sequence[PodRow]) -> dict[PodStatus, int]:
    counts = Counter(map(_get_status, rows))
    return {status: counts[status] for status in PodStatus if status in counts}


def _group_by_workload(rows: Sequence[PodRow]) -> list[list[PodRow]]:
    groups: dict[object, list[PodRow]] = {}
    for row in rows:
        key = (row.source, row.namespace, row.workload) if row.workload else row.uid
        if key in groups:
            groups[key].append(row)
        else:
            groups[key] = [row]
    return list(groups.values())


def _get_pod_sort_key(page: PageRequest) -> Callable[[PodRow], Any]:
    if page.sorts_by_resource:
        return lambda row: row.requests.get(page.sort, 0)
    if page.sort == "status":
        return lambda row: _STATUS_RANKS[row.status]
    if page.sort not in _SORTABLE_FIELDS:
        fields = ", ".join(("status", *_SORTABLE_FIELDS))
        raise BadSettings(f"cannot sort pods by {page.sort!r}: use a resource, or one of {fields}")
    return attrgetter(page.sort)


def _get_workload_sort_key(page: PageRequest) -> Callable[[list[PodRow]], Any]:
    if page.sort == "pods":
        return len
    if page.sort in {"name", "workload"}:
        return lambda pods: pods[0].workload.rpartition("/")[2] or pods[0].name
    if page.sort == "clusters":
        page = PageRequest(sort="cluster")
    get_key = _get_pod_sort_key(page)
    if page.sorts_by_resource:
        return lambda pods: sum(get_key(pod) for pod in pods if pod.status not in _ENDED)
    return lambda pods: min(map(get_key, pods))


def _summarize_workload(pods: list[PodRow]) -> WorkloadRow:
    statuses = _count_statuses(pods)
    most_urgent = next(iter(statuses))
    return WorkloadRow(
        source=pods[0].source,
        namespace=pods[0].namespace,
        workload=pods[0].workload,
        pods=len(pods),
        statuses=statuses,
        clusters=sorted({pod.cluster for pod in pods} - {""}),
        requests=sum_amounts(pod.requests for pod in pods if pod.status not in _ENDED),
        created=min(pod.created for pod in pods),
        pod=next(pod for pod in pods if pod.status is most_urgent),
    )
