"""Decides when a cluster may scale up for a pod that fits on no existing node."""

from __future__ import annotations

from typing import Final

import numpy as np

from mcs.events.node_pools import NODE_PROVISION_TIMEOUT_S
from mcs.projections.placement import Placement
from mcs.projections.proxy import Proxy
from mcs.projections.state import State
from mcs.projections.tables import SCHEMA_WITH_GUARANTEE

_NS_PER_S: Final = 1_000_000_000
_TIMESTAMP_LENGTH: Final = len("2026-01-01T00:00:00")


def get_log_time_unix_s(state: State) -> int:
    """Return the time of the last observation, in Unix seconds."""
    return state.now_ns // _NS_PER_S


def may_scale_up(state: State, proxy: Proxy) -> bool:
    """Return whether a pod is old enough (`grow_after_s`) to trigger a scale-up."""
    after_s = state.policy.grow_after_s
    # Parse the creation time only if it starts with a digit. numpy would resolve the text "now"
    # from the system clock, which is not deterministic.
    if not after_s or not proxy.created[:1].isdigit():
        return True
    try:
        # Kubernetes always writes timestamps in UTC (`metav1.Time`).
        created = np.datetime64(proxy.created[:_TIMESTAMP_LENGTH], "s")
    except ValueError:
        # The creation time comes unvalidated from the source's agent. If it is invalid, allow the
        # scale-up, so that the pod does not wait forever.
        return True
    return get_log_time_unix_s(state) - int(created.astype(np.int64)) >= after_s


def get_scale_up_timeout_s(state: State, placement: Placement) -> int:
    """Return how long a delegate may wait for a new node, or 0 if it does not wait for one.

    A delegate waits for a new node if mcs planned a scale-up for it, or if an autoscaler accepted
    it. An autoscaler can accept a pod for which mcs saw room on an existing node, for example if
    pod anti-affinity keeps the pod off that node.
    """
    seen = placement.seen
    if seen is None or seen.refused:
        return 0
    if seen.awaits_node and not seen.node and state.schema >= SCHEMA_WITH_GUARANTEE:
        return max(state.policy.grow_within_s, NODE_PROVISION_TIMEOUT_S)
    return state.policy.grow_within_s if state.inventory.get_pool_to_scale_up(placement.id) else 0


def waits_for_node(state: State, placement: Placement) -> bool:
    """Return whether a delegate waits for a new node that the autoscaler has not refused."""
    if placement.seen is None or placement.seen.refused:
        return False
    return bool(state.inventory.get_pool_to_scale_up(placement.id))
