"""Explanations of the limits and closed node pools that keep a pod out of a target."""

from __future__ import annotations

from mcs.decisions.constraints.node_pools import list_closed_pools_that_fit
from mcs.decisions.constraints.source_limits import (
    SourceLimits,
    sum_gang_requests,
)
from mcs.events.decisions import Excluded, Exclusion, Fits, Verdict
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.quantities import PODS, render
from mcs.text.styled_text import StyledText, build_text, wait

_REASONS_ABOUT_NODES = (
    Exclusion.NO_NODES,
    Exclusion.NODE_NOT_READY,
    Exclusion.NODE_CORDONED,
    Exclusion.TAINT,
    Exclusion.NODE_SELECTOR,
    Exclusion.NODE_AFFINITY,
)


def describe_source_limit(
    limits: SourceLimits, proxy: Proxy, target: str, resource: str
) -> StyledText:
    """Describe how much of its limit a source uses, and how much a pod or its gang requests."""
    total = sum_gang_requests(limits.fleet, proxy, target)
    used = render(resource, limits.get_used(proxy.source, target)[resource])
    limit = render(resource, limits.get_limits(proxy.source)[target][resource])
    subject = "the gang" if total[PODS] > 1 else "the pod"
    return build_text(
        wait(f"over the {resource} limit for {proxy.source}"),
        f": {used} of {limit} in use, and {subject} needs {render(resource, total[resource])}",
    )


def describe_closed_pools(state: State, proxy: Proxy, target: str, verdict: Verdict) -> str:
    """Return a clause that names the node pools that fit a pod but exclude its source, or "".

    `proxy` must be the result of `Evaluator.adapt_proxy` for the target.
    """
    if isinstance(verdict, Excluded) and verdict.reason not in _REASONS_ABOUT_NODES:
        return ""
    if verdict == Fits() and proxy.deferred is None:
        return ""
    names = ", ".join(list_closed_pools_that_fit(state, proxy, target))
    return f"; {target} does not let {proxy.source} scale up the node pool {names}" if names else ""
