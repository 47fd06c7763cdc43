"""Computes the time by which the deadlines of running pods will have made room for a holder.

That time is the holder's *known start*. Another pod that is certain to end by that time may use the
reserved nodes. Batch schedulers call this backfilling. As in those schedulers, such a pod can delay
the holder if the running pods end early, but never beyond the known start.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Sequence
from itertools import chain

from mcs.decisions.capacity.drained import add_pod_slot
from mcs.decisions.capacity.placed_pods import PlacedPods
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.decisions.evaluation.reserved import get_reservation_time_s, get_tick_s
from mcs.decisions.reservations.node_plan import compute_lack
from mcs.events.decisions import ReservedNode
from mcs.projections.run_history import get_start_time
from mcs.projections.state import State
from mcs.quantities import MAX_AMOUNT, Resources


def compute_known_start_s(state: State, evaluator: Evaluator, nodes: Sequence[ReservedNode]) -> int:
    """Return the Unix time by which all of the nodes will have room, or 0 if that is not known."""
    start_s = 0
    for cluster in sorted({node.cluster for node in nodes}):
        in_cluster = {node.name: node for node in nodes if node.cluster == cluster}
        endings = _list_endings(state, evaluator.running.placed, cluster, in_cluster)
        for name, node in in_cluster.items():
            lack = compute_lack(state, evaluator, node)
            for end_s, freed in sorted(endings[name], key=lambda ending: ending[0]):
                if not lack:
                    break
                start_s = max(start_s, end_s)
                left = {each: amount - freed.get(each, 0) for each, amount in lack.items()}
                lack = {each: amount for each, amount in left.items() if amount > 0}
            if lack:
                return 0
    return min(start_s, MAX_AMOUNT)


def _list_endings(
    state: State, placed: PlacedPods, cluster: str, nodes: dict[str, ReservedNode]
) -> dict[str, list[tuple[int, Resources]]]:
    """Return the latest possible end time and the requests of each pod with a deadline, by node."""
    endings: dict[str, list[tuple[int, Resources]]] = defaultdict(list)
    soon_s = get_reservation_time_s(state) + get_tick_s(state)
    on_nodes = (placed.by_node.get((cluster, name), {}).items() for name in nodes)
    for id, pod in chain.from_iterable(on_nodes):
        placement = state.ledger.placements[id]
        proxy = state.backlog.proxies.get(placement.uid)
        if proxy is not None and proxy.deadline_s:
            started_s = get_start_time(placement)
            end_s = (soon_s if started_s is None else min(started_s, soon_s)) + proxy.deadline_s
            endings[pod.node].append((end_s, add_pod_slot(pod.requests)))
    return endings
