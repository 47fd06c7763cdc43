"""Tests of the recognition of Kubernetes distributions."""

import pytest

from mcs.kubernetes.platforms import Platform, detect_platform


@pytest.mark.parametrize(
    ("version", "labels", "annotations", "platform"),
    [
        ("v1.34.1-eks-113cf36", [], {}, Platform.EKS),
        ("v1.34.1-gke.1829001", [], {}, Platform.GKE),
        ("v1.34.1+k3s1", [], {}, Platform.K3S),
        ("v1.34.1+rke2r1", [], {}, Platform.RKE2),
        ("v1.34.1", ["kubernetes.azure.com/managedby"], {}, Platform.AKS),
        ("v1.34.1", [], {"openshift.io/sa.scc.uid-range": "1000020000/10000"}, Platform.OPENSHIFT),
        ("v1.34.1", ["kubernetes.io/metadata.name"], {}, Platform.OTHER),
    ],
)
def test_a_platform_is_recognized_by_its_version_or_its_system_namespace(
    version, labels, annotations, platform
):
    assert detect_platform(version, labels=labels, annotations=annotations) is platform
