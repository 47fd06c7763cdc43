"""The form in which the inventory is stored in snapshots."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec

from mcs.events.observations import PodsObserved
from mcs.projections.nodes import NodeAllocation, NodeState
from mcs.projections.prospective_nodes import NodePoolState
from mcs.quantities import Resources


class PodsDump(msgspec.Struct):
    """The snapshot form of one cluster's pods that mcs does not manage, with a list per field.

    `node` and `request` are indexes into `nodes` and `requests`. `priorities` has one entry for
    each entry of `requests`, or is empty if all pods have priority 0. `permanent` has the same
    form, and is empty if the agent does not report which pods are permanent. `namespace` has
    indexes into `namespaces`, and `report` has the sequence of each pod's last report. Both are
    empty in the snapshots of older versions.
    """

    uid: list[str] = []
    node: list[int] = []
    request: list[int] = []
    resync: list[int] = []
    nodes: list[str] = []
    requests: list[Resources] = []
    priorities: list[int] = []
    permanent: list[bool | None] = []
    namespace: list[int] = []
    namespaces: list[str] = []
    report: list[int] = []


class InventoryDump(msgspec.Struct):
    """The snapshot form of an `Inventory`. Node usage is left out and recomputed on load."""

    nodes: dict[str, list[NodeState]] = {}
    placed: dict[str, NodeAllocation] = {}
    pods: dict[str, PodsDump] = {}
    pools: list[NodePoolState] = []


def dump_pods(
    pods: Iterator[tuple[str, str, Resources, int, int, bool | None]],
    namespaces: Iterable[str],
    report_sequences: Iterable[int] = (),
) -> PodsDump:
    """Convert a tuple for each pod into the column-oriented form that snapshots store.

    Each tuple holds the pod's UID, node and requests, the sequence of the last full resync that
    listed the pod, its priority, and whether it is permanent. The other arguments have the same
    order.
    """
    dump = PodsDump(report=list(report_sequences))
    nodes: dict[str, int] = {}
    distinct: dict[tuple[int, bool | None, tuple[tuple[str, int], ...]], int] = {}
    for uid, node, requests, resync, priority, is_permanent in pods:
        dump.uid.append(uid)
        dump.node.append(nodes.setdefault(node, len(nodes)))
        request_key = priority, is_permanent, tuple(requests.items())
        dump.request.append(distinct.setdefault(request_key, len(distinct)))
        dump.resync.append(resync)
    indexes: dict[str, int] = {}
    dump.namespace = [indexes.setdefault(name, len(indexes)) for name in namespaces]
    dump.namespaces = list(indexes)
    dump.nodes = list(nodes)
    dump.requests = [dict(items) for _, _, items in distinct]
    if any(priority for priority, _, _ in distinct):
        dump.priorities = [priority for priority, _, _ in distinct]
    if any(is_permanent is not None for _, is_permanent, _ in distinct):
        dump.permanent = [is_permanent for _, is_permanent, _ in distinct]
    return dump


def convert_pods_dump_to_events(dump: PodsDump) -> Iterator[tuple[int, PodsObserved]]:
    """Convert a snapshot's pods to `PodsObserved` events, so that they can be folded again.

    Each event comes with the sequence of the full resync that last listed its pods.
    """
    namespace = dump.namespace or [0] * len(dump.uid)
    by_resync: dict[int, list[int]] = {}
    for index, resync in enumerate(dump.resync):
        by_resync.setdefault(resync, []).append(index)
    for resync, indexes in by_resync.items():
        uids = tuple(dump.uid[index] for index in indexes)
        yield (
            resync,
            PodsObserved(
                uid=uids,
                name=uids,
                namespace=tuple(namespace[index] for index in indexes),
                node=tuple(dump.node[index] for index in indexes),
                request=tuple(dump.request[index] for index in indexes),
                namespaces=tuple(dump.namespaces) or ("",),
                nodes=tuple(dump.nodes),
                requests=tuple(dump.requests),
                priorities=tuple(dump.priorities),
                permanent=tuple(dump.permanent),
            ),
        )
