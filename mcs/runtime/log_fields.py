"""Fields of log lines about an elected pod, for ``extra``. ``--log-format json`` shows them, so one
search finds a pod's way through all clusters and processes.

    pod         namespace and name, as its users know it
    uid         its uid, also that of its trace: a later pod may have the same name
    placement   the attempt to run it, if the line concerns one
"""

from __future__ import annotations

from mcs.events.decisions import Decision, PlacementDecision, ProxyDecision
from mcs.kubernetes.kinds import Pod
from mcs.projections.placement import Placement
from mcs.runtime.pod_writes import key_of

Fields = dict[str, str]


def proxy_fields(proxy: Pod) -> Fields:
    """The fields of a line about a pod in its own cluster."""
    return {"pod": str(key_of(proxy)), "uid": proxy.metadata.uid}


def placement_fields(placement: Placement | None) -> Fields:
    """The fields of a line about a placement, or its delegate."""
    if placement is None:
        return {}
    pod = f"{placement.namespace}/{placement.name}"
    return {"pod": pod, "uid": placement.uid, "placement": placement.id}


def decision_fields(event: Decision) -> Fields:
    """The fields of a line about a decision; none if it concerns no pod."""
    if not isinstance(event, PlacementDecision | ProxyDecision):
        return {}
    fields = {"pod": f"{event.namespace}/{event.name}", "uid": event.uid}
    placement = getattr(event, "placement", "")
    return {**fields, "placement": placement} if placement else fields
