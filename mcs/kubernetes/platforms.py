"""Recognition of the Kubernetes distribution that a cluster runs."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from enum import StrEnum


class Platform(StrEnum):
    """A Kubernetes distribution that needs its own defaults or checks."""

    AKS = "AKS"
    EKS = "EKS"
    GKE = "GKE"
    K3S = "k3s"
    OPENSHIFT = "OpenShift"
    RKE2 = "RKE2"
    OTHER = "Kubernetes"


OPENSHIFT_UID_RANGE = "openshift.io/sa.scc.uid-range"
"""The annotation with which OpenShift allocates user IDs to every namespace."""

_AKS_LABEL_PREFIX = "kubernetes.azure.com/"
_VERSION_MARKS = {
    "-eks-": Platform.EKS,
    "-gke.": Platform.GKE,
    "+k3s": Platform.K3S,
    "+rke2": Platform.RKE2,
}


def detect_platform(
    version: str, *, labels: Iterable[str], annotations: Mapping[str, str]
) -> Platform:
    """Return the platform of a cluster.

    Nodes are not examined, because a cluster that scales from zero has none.

    Args:
        version: The `gitVersion` of the API server, such as `v1.34.1-eks-113cf36`.
        labels: The label keys of the namespace `kube-system`.
        annotations: The annotations of that namespace.
    """
    for mark, platform in _VERSION_MARKS.items():
        if mark in version:
            return platform
    # OpenShift and AKS report the version of upstream Kubernetes.
    if OPENSHIFT_UID_RANGE in annotations:
        return Platform.OPENSHIFT
    if any(key.startswith(_AKS_LABEL_PREFIX) for key in labels):
        return Platform.AKS
    return Platform.OTHER
