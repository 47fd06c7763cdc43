"""Finds smaller requests with which all pods of a template would start now."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Sequence
from typing import Final

import msgspec

from mcs.decisions.capacity.node_chooser import NodeChoice
from mcs.decisions.evaluation.evaluator import Evaluator
from mcs.events.decisions import Insufficient
from mcs.planning.ask.new_pods import NewPods
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.projections.volumes import list_following_claims
from mcs.quantities import CPU, MEMORY, Resources
from mcs.text.cluster_verdicts import ClusterVerdict

_STEPS: Final = {CPU: 100, MEMORY: 64 * 2**20}
"""Granularity of suggested requests. Other resources are suggested in whole units."""


def suggest_smaller_requests(
    state: State, new: NewPods, proxy: Proxy, verdicts: Sequence[ClusterVerdict]
) -> Resources | None:
    """Return the largest requests with which all pods fit, reducing only one resource.

    Args:
        state: The state after the dry run.
        new: The pods of the template.
        proxy: The first of these pods that would wait.
        verdicts: Each cluster's verdict on that pod.
    """
    lacking = _list_reducible_resources(state, new, proxy, verdicts)
    if not lacking:
        return None
    evaluator = Evaluator(state, is_private=True)
    evaluator.reserved.honor_reservations_ahead_of(proxy)
    # The dry run has already booked capacity for some of these pods. Cancel those bookings, so that
    # the suggestion can use that capacity too.
    booked = state.backlog.queue.compute_equivalence_class(proxy)
    for start in new.starts.values():
        evaluator.unbook(booked, NodeChoice(start.cluster, start.node))

    def is_too_large(requests: Resources) -> bool:
        pods = state.backlog.queue.compute_equivalence_class(
            msgspec.structs.replace(proxy, requests=proxy.requests | requests)
        )
        free: list[int] = evaluator.count_placeable(pods).tolist()
        may_spread = proxy.group is None or proxy.group.spread
        return (sum(free) if may_spread else max(free, default=0)) < len(new.pods)

    best, share = None, 0.0
    for name in lacking:
        requested, step = proxy.requests[name], _STEPS.get(name, 1)
        fitting = bisect_left(
            range((requested - 1) // step),
            True,
            key=lambda steps: is_too_large({name: (steps + 1) * step}),
        )
        if fitting * step / requested > share:
            best, share = {**new.requests, name: fitting * step}, fitting * step / requested
    return best


def _list_reducible_resources(
    state: State, new: NewPods, proxy: Proxy, verdicts: Sequence[ClusterVerdict]
) -> list[str]:
    """Return the resources whose requests are worth reducing."""
    # A suggestion counts only capacity, so it could be wrong for pods that have further conditions.
    has_rules = any(not rule.weight for rule in proxy.constraints.topology)
    if new.caveats or new.nodes or has_rules or state.backlog.get_group_verdict(proxy) is not None:
        return []
    # The result for one pod does not apply to pods whose claims can be in other clusters.
    if len(new.reports) > len(new.claims) and list_following_claims(state, proxy):
        return []
    if proxy.group is None:
        lacking = {
            row.verdict.resource for row in verdicts if isinstance(row.verdict, Insufficient)
        }
        return sorted(lacking & new.requests.keys())
    # A group can be too large even if each member fits. The verdicts on one member then do not show
    # which resource is insufficient.
    members = state.backlog.queue.groups[proxy.group_key].declared
    return sorted(new.requests) if members.keys() <= {pod.uid for pod in new.pods} else []
