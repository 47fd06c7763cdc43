"""Tests of how options change the command lines of the control plane components."""

from pathlib import Path

import pytest

from tools.cluster import commands
from tools.cluster.certificates import CertificateFiles
from tools.cluster.commands import ControlPlaneLayout, Options


@pytest.fixture
def layout():
    pair = CertificateFiles(certificate=Path("/c.crt"), key=Path("/c.key"))
    return ControlPlaneLayout(
        folder=Path("/plane"),
        ports=dict.fromkeys((*commands.PROCESSES, "etcd-peer"), 20_000),
        authority=pair,
        server=pair,
        administrator=pair,
        service_accounts=pair,
        kubeconfigs={name: Path(f"/{name}") for name in commands.PROCESSES},
    )


def test_client_rate_limits_keep_their_defaults_unless_client_qps_is_set(layout):
    plain = commands.build_scheduler_command(Path("s"), layout, Options())
    assert not any("kube-api-qps" in part for part in plain)
    raised = commands.build_controller_manager_command(Path("m"), layout, Options(client_qps=500))
    assert {"--kube-api-qps=500", "--kube-api-burst=1000"} <= set(raised)


def test_a_short_node_monitor_grace_period_also_shortens_the_monitor_period_and_node_leases(layout):
    options = Options(node_monitor_grace_period_s=6)
    manager = commands.build_controller_manager_command(Path("m"), layout, options)
    assert {"--node-monitor-grace-period=6s", "--node-monitor-period=1s"} <= set(manager)
    assert "--node-lease-duration-seconds=4" in commands.build_kwok_command(
        Path("k"), layout, options
    )
    assert "--node-lease-duration-seconds=40" in commands.build_kwok_command(
        Path("k"), layout, Options()
    )


def test_custom_flags_override_the_default_flags(layout):
    options = Options(flags={"apiserver": {"authorization-mode": "Node,RBAC", "v": "4"}})
    command = commands.build_apiserver_command(Path("a"), layout, options)
    assert {"--authorization-mode=Node,RBAC", "--v=4"} <= set(command)
    assert "--authorization-mode=RBAC" not in command


def test_kwok_manages_annotated_nodes_only(layout):
    command = commands.build_kwok_command(Path("k"), layout, Options())
    assert "--manage-all-nodes=false" in command
    assert "--manage-nodes-with-annotation-selector=kwok.x-k8s.io/node=fake" in command
    assert sum(part.startswith("--config=") for part in command) == 2
