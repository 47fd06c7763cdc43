"""An index of the elected pods that use capacity, by node and by source.

Only preemption, reservations and source limits need this index, so it is built on first use. Later,
an update reads only the placements that have changed.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterator

import msgspec

from mcs.decisions.capacity.node_columns import CapacityColumns
from mcs.decisions.capacity.priorities import get_priority_class_name
from mcs.projections.state import State
from mcs.quantities import PODS, Resources


class PlacedPod(msgspec.Struct, frozen=True, gc=False):
    """A live placement that uses or has booked capacity on a node.

    `priority` is the numeric priority for a local pod, and the name of the PriorityClass for a
    remote pod. It is None if the proxy is not known. `is_guest` is None until the pod exists.
    """

    source: str
    cluster: str
    node: str
    requests: Resources
    priority: int | str | None
    is_guest: bool | None


class PlacedPods:
    """The elected pods that use capacity.

    Attributes:
        by_node: The pods by cluster and node, and then by placement id.
        used: The summed requests and the number of the pods, by source and target.
        releases: How often a pod has stopped using capacity, by source and target.
    """

    def __init__(self) -> None:
        self.by_node: dict[tuple[str, str], dict[str, PlacedPod]] = {}
        self.used: dict[tuple[str, str], Counter[str]] = defaultdict(Counter)
        self.releases: Counter[tuple[str, str]] = Counter()
        self._by_uid: dict[str, dict[str, PlacedPod]] = {}
        self._seen = -1, -1

    def refresh(self, state: State, columns: CapacityColumns) -> None:
        """Apply the changes of the state since the last call."""
        allocations, proxies = state.inventory.placed_changes, state.backlog.queue.changes
        ids, uids = allocations.list_since(self._seen[0]), proxies.list_since(self._seen[1])
        is_first, self._seen = self._seen[0] < 0, (allocations.count, proxies.count)
        if ids is None or uids is None:
            ids, uids = [], [*self._by_uid, *state.ledger.by_proxy]
        for uid in {*uids, *(id.rpartition(".")[0] for id in ids)}:
            before, now = self._by_uid.pop(uid, {}), dict(_list_placed_pods(state, uid))
            if now:
                self._by_uid[uid] = now
            if before == now:
                continue
            self._replace(before, now)
            # Mark the pod's node as changed even if its usage is the same. The pod's priority may
            # have changed, which affects the capacity that preemption could free.
            for pod in () if is_first else (*before.values(), *now.values()):
                if (row := columns.find_row(pod.cluster, pod.node)) is not None:
                    columns.reported.add(row)

    def _replace(self, before: dict[str, PlacedPod], now: dict[str, PlacedPod]) -> None:
        for id, pod in before.items():
            del self.by_node[pod.cluster, pod.node][id]
            if not self.by_node[pod.cluster, pod.node]:
                del self.by_node[pod.cluster, pod.node]
            add_pod_requests(self.used[pod.source, pod.cluster], pod.requests, -1)
            self.releases[pod.source, pod.cluster] += 1
        for id, pod in now.items():
            self.by_node.setdefault((pod.cluster, pod.node), {})[id] = pod
            add_pod_requests(self.used[pod.source, pod.cluster], pod.requests)


def book_unrecorded_bindings(state: State, columns: CapacityColumns) -> dict[int, list[Resources]]:
    """Book capacity for local pods that have a node, but are missing from that node's usage.

    This happens if the source's kube-scheduler binds a waiting pod before mcs has placed the pod.

    Returns:
        The booked requests, keyed by the node's row number in `columns`.
    """
    booked: dict[int, list[Resources]] = {}
    for uid in sorted(state.backlog.bound_locally) if state.features.unrecorded_bindings else ():
        proxy = state.backlog.proxies[uid]
        is_counted = uid in state.inventory.pods.rows.get(proxy.source, ())
        row = columns.find_row(proxy.source, proxy.local_node)
        if row is not None and columns.nodes[row] is not None and not (is_counted or proxy.ended):
            columns.book(proxy.source, proxy.local_node, proxy.requests)
            booked.setdefault(row, []).append(proxy.requests)
    return booked


def add_pod_requests(total: Counter[str], requests: Resources, count: int = 1) -> None:
    """Add the requests of `count` identical pods to `total`, and add `count` to `total[PODS]`."""
    for name, amount in requests.items():
        if name != PODS:
            total[name] += count * amount
            if not total[name]:
                del total[name]
    total[PODS] += count


def _list_placed_pods(state: State, uid: str) -> Iterator[tuple[str, PlacedPod]]:
    proxy = state.backlog.proxies.get(uid)
    for each in state.ledger.by_proxy.get(uid, {}).values():
        allocation = state.inventory.placed.get(each.id)
        if allocation is None or each.id not in state.ledger.living.get(each.target, ()):
            continue
        priority: int | str | None = None
        if proxy is not None:
            priority = proxy.priority if each.runs_locally else get_priority_class_name(proxy.needs)
        is_guest = None if each.seen is None else each.is_guest
        yield (
            each.id,
            PlacedPod(
                each.source, each.target, allocation.node, allocation.requests, priority, is_guest
            ),
        )
