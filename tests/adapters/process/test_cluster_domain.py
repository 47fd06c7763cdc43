"""Detection of the cluster domain from a pod's resolv.conf."""

import pytest

from mcs.adapters.process.cluster_domain import detect_cluster_domain


@pytest.mark.parametrize(
    ("search", "domain"),
    [
        ("mcs-system.svc.k8s.example svc.k8s.example k8s.example ec2.internal", "k8s.example"),
        ("svc.example.com example.com", "cluster.local"),
    ],
)
def test_only_the_search_path_of_a_kubelet_reveals_the_domain(tmp_path, search, domain):
    path = tmp_path / "resolv.conf"
    path.write_text(f"nameserver 10.96.0.10\nsearch {search}\noptions ndots:5\n")

    assert detect_cluster_domain(path) == domain
    assert detect_cluster_domain(tmp_path / "missing") == "cluster.local"
