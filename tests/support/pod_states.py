"""Short checks of the state of a pod that uses the default annotation domain."""

from mcs.kubernetes.pod_state import PROXY_STATES, UNGATED_STATES, PodState, get_pod_state
from mcs.names import Keys


def is_gated(pod):
    return get_pod_state(pod, Keys()) is PodState.GATED


def is_proxy(pod):
    return get_pod_state(pod, Keys()) in PROXY_STATES


def is_ungated(pod, keys):
    return get_pod_state(pod, keys) in UNGATED_STATES
