"""Short checks of the state of a pod that uses the default annotation domain."""

import json

from mcs.kubernetes.pod_state import PROXY_STATES, UNGATED_STATES, PodState, get_pod_state
from mcs.kubernetes.pods.pod_decoding import decode_pod
from mcs.names import Keys


def is_gated(pod):
    return get_pod_state(pod, Keys()) is PodState.GATED


def is_proxy(pod):
    return get_pod_state(pod, Keys()) in PROXY_STATES


def is_ungated(pod, keys):
    return get_pod_state(pod, keys) in UNGATED_STATES


def build_pod_in_state(state, *, gates=(), phase="Pending", spec=None, **metadata):
    """Build a pod with the UID `u` and the marks of a state, as released versions write them."""
    domain, finalizer = "multicluster.admiralty.io", {"finalizers": [Keys().proxy_finalizer]}
    waiting = {"annotations": {f"{domain}/placement": "u.waiting"}}
    placed = {"annotations": {f"{domain}/placement": "u.1"}}
    taint = {"key": "virtual-kubelet.io/provider", "value": "mcs", "effect": "NoSchedule"}
    routed = {"schedulerName": "mcs", "tolerations": [taint | {"operator": "Equal"}]}
    marks, marked_spec = {
        PodState.ORDINARY: ({}, {}),
        PodState.GATED: (finalizer, {}),
        PodState.WAITING: (waiting, {}),
        PodState.HELD: (waiting | finalizer | {"labels": {f"{domain}/hold": "u.0"}}, {}),
        PodState.BOUND_LOCALLY: (waiting, {"nodeName": "n"}),
        PodState.PLACED_LOCALLY: (placed, {}),
        PodState.LOCAL: (placed, {"nodeName": "n"}),
        PodState.DELEGATING: (finalizer, routed),
        PodState.REMOTE: (finalizer, routed | {"nodeName": "mcs-c2"}),
    }[state]
    if state is PodState.GATED:
        gates = (*gates, "multicluster-scheduler/placement")
    marked_spec["schedulingGates"] = [{"name": name} for name in gates]
    manifest = {
        "metadata": {"name": "a", "uid": "u", "resourceVersion": "7", **marks, **metadata},
        "spec": marked_spec | (spec or {}),
        "status": {"phase": phase},
    }
    return decode_pod(json.dumps(manifest).encode())
