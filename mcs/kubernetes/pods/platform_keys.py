"""Pod labels, annotations and conditions that are valid only in the cluster that set them.

Network plugins and cloud platforms set these values, and copying them can cause harm.
OVN-Kubernetes refuses its annotation from other clients, and Calico would apply the proxy's
NetworkPolicies to an unrelated address.

In a target, `managedFields` identifies most of these values (see `pod_decoding`), but not the
values of network plugins that patch pods like an ordinary controller. A source cannot simply drop
everything that admission added, because an injected container needs the annotations of its
injector. This module therefore lists the known keys.
"""

from __future__ import annotations

from collections.abc import Container, Mapping
from typing import Final

_PREFIXES: Final = (
    # Network plugins use these keys. Users set some of them to request a network or an address.
    "k8s.ovn.org/",
    "ovn.kubernetes.io/",
    "k8s.v1.cni.cncf.io/",
    "cni.projectcalico.org/",
    "vpc.amazonaws.com/",
    "networking.gke.io/",
    "ambient.istio.io/",
    "topology.istio.io/",
    # The admission of OpenShift and GKE Autopilot uses these keys.
    "openshift.io/scc",
    "security.openshift.io/",
    "seccomp.security.alpha.kubernetes.io/",
    "autopilot.gke.io/",
)
_RESULTS: Final = frozenset(
    {
        "k8s.ovn.org/pod-networks",
        "k8s.v1.cni.cncf.io/network-status",
        "k8s.v1.cni.cncf.io/networks-status",
        "cni.projectcalico.org/containerID",
        "cni.projectcalico.org/podIP",
        "cni.projectcalico.org/podIPs",
        "vpc.amazonaws.com/pod-eni",
        "vpc.amazonaws.com/pod-ips",
        "openshift.io/scc",
        "security.openshift.io/validated-scc-subject-type",
    }
)
"""The keys in which a platform only reports a result.

They appear in a user's manifest only if the user has cloned or restored a pod.
"""
_LOAD_BALANCER_CONDITIONS: Final = (
    "cloud.google.com/load-balancer-neg-ready",
    "target-health.elbv2.k8s.aws/",
    "target-health.alb.ingress.k8s.aws/",
    "target-health.eks.amazonaws.com/",
    "application-networking.k8s.aws/pod-readiness-gate",
)


def is_platform_key(key: str) -> bool:
    """Return whether a label or annotation belongs to a network plugin or a platform."""
    return key.startswith(_PREFIXES)


def remove_platform_values(
    values: Mapping[str, str], written: Container[str] | None
) -> dict[str, str]:
    """Return a proxy's labels or annotations, except those from a network plugin or platform.

    Args:
        values: The labels or the annotations.
        written: The keys that the pod's author wrote, in the format of `managedFields`, or None if
            they are unknown.
    """
    return {
        key: value
        for key, value in values.items()
        if not is_platform_key(key)
        or (key not in _RESULTS and (written is None or f"f:{key}" in written))
    }


def is_load_balancer_condition(type: str) -> bool:
    """Return whether a pod condition type is the readiness gate of a cloud load balancer."""
    return type.startswith(_LOAD_BALANCER_CONDITIONS)
