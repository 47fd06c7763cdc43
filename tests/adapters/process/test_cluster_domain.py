"""Detection of the cluster domain from a pod's resolv.conf."""

import pytest

from mcs.adapters.process.cluster_domain import (
    detect_cluster_domain,
    detect_name_servers,
    detect_search_domains,
)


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


def test_the_name_servers_and_the_search_domains_of_the_node_are_detected(tmp_path):
    path = tmp_path / "resolv.conf"
    search = "search mcs-system.svc.k8s svc.k8s k8s ec2.internal Corp.Example. ."
    path.write_text(f"{search}\nnameserver 10.96.0.10\n#nameserver 1.1.1.1\nnameserver fd00::a\n")

    assert detect_search_domains(path) == ("ec2.internal", "corp.example")
    assert detect_name_servers(path) == ("10.96.0.10", "fd00::a")
