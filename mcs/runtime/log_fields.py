"""Structured logging fields that identify an elected pod, for the `extra` argument of loggers.

`--log-format json` prints these fields, so a single search can follow a pod through all clusters
and processes:

    pod         The namespace and name of the pod in its source cluster.
    uid         The pod's uid, which also identifies its trace. A later pod may reuse the name.
    placement   The id of the placement, if the log line is about one.
"""

from __future__ import annotations

from mcs.events.decisions import Decision, PlacementDecision, ProxyDecision
from mcs.kubernetes.kinds import Pod
from mcs.projections.placement import Placement
from mcs.runtime.pod_writes import get_pod_key

LogFields = dict[str, str]


def get_proxy_log_fields(proxy: Pod) -> LogFields:
    """Return the logging fields for a pod in its source cluster."""
    return {"pod": str(get_pod_key(proxy)), "uid": proxy.metadata.uid}


def get_placement_log_fields(placement: Placement | None) -> LogFields:
    """Return the logging fields for a placement or its delegate."""
    if placement is None:
        return {}
    pod = f"{placement.namespace}/{placement.name}"
    return {"pod": pod, "uid": placement.uid, "placement": placement.id}


def get_decision_log_fields(event: Decision) -> LogFields:
    """Return the structured logging fields of a decision's pod, or none if it has no pod."""
    if not isinstance(event, PlacementDecision | ProxyDecision):
        return {}
    fields = {"pod": f"{event.namespace}/{event.name}", "uid": event.uid}
    placement = getattr(event, "placement", "")
    return {**fields, "placement": placement} if placement else fields
