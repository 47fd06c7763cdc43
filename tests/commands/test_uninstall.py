"""`mcs uninstall` with a lost or misnamed cluster; tests/install tests live clusters."""

import asyncio
from contextlib import nullcontext
from unittest.mock import AsyncMock

import pytest
from click.testing import CliRunner

from mcs.adapters.process.clock import SystemClock
from mcs.agent.membership import fetch_cluster_uid
from mcs.commands.uninstall import uninstall
from mcs.errors import NotReady
from mcs.install import uninstall as removal
from mcs.install.sites import InstallationSite
from mcs.projections.membership import ClusterMember
from mcs.projections.state import State
from mcs.testing.api_server.cluster import MemoryCluster
from tools.process.free_ports import reserve_port
from tools.servers.nats_credentials import FederationCredentials


def test_uninstall_reports_the_remaining_steps_if_nats_is_unreachable(tmp_path, monkeypatch):
    """If the cluster that ran NATS is lost, the others can still be uninstalled."""

    async def removed(clusters, *_, **__):
        return dict.fromkeys(clusters, "uid")

    monkeypatch.setattr(removal, "uninstall", removed)
    folder = FederationCredentials(tmp_path / "nats", ["c1", "c2"]).folder
    port = reserve_port().port
    (folder.path / "operators/default/url").write_text(f"tls://127.0.0.1:{port}")

    result = CliRunner().invoke(uninstall, ["c2", "--nats-dir", str(folder.path)])

    assert isinstance(result.exception, NotReady)
    assert "uninstalled from c2, but the log could not be updated" in str(result.exception)
    assert f"delete {folder.path}" in str(result.exception)
    assert "c2" in {member.name for member in folder.list_members()}


@pytest.fixture
def site(monkeypatch):
    """A cluster whose agent has the name c2."""
    made = InstallationSite("c2", "kind-c3", MemoryCluster("c3", SystemClock()))
    monkeypatch.setattr(removal, "connect_to_clusters", lambda _: nullcontext([made]))
    monkeypatch.setattr(removal, "remove_from_cluster", AsyncMock())
    monkeypatch.setattr("mcs.install.nats_reload.reload_nats", AsyncMock())
    return made


@pytest.fixture
def member(monkeypatch):
    """The cluster that has joined as c2 according to the event log."""
    state = State()
    state.membership.members["c2"] = ClusterMember(name="c2", uid="other")
    history = nullcontext(AsyncMock(at=AsyncMock(return_value=state)))
    monkeypatch.setattr("mcs.install.members.connect_as_operator", lambda *_, **__: history)
    return state.membership.members["c2"]


@pytest.mark.parametrize("is_owner", [True, False])
def test_only_the_owner_of_a_name_is_removed_and_revoked(
    tmp_path, monkeypatch, site, member, is_owner
):
    folder, send = FederationCredentials(tmp_path / "nats", ["c1", "c2"]).folder, AsyncMock()
    monkeypatch.setattr("mcs.app.operator_commands.send_operator_command", send)
    if is_owner:
        member.uid = asyncio.run(fetch_cluster_uid(site.api))

    result = CliRunner().invoke(uninstall, ["kind-c3", "--nats-dir", str(folder.path)])

    assert result.exit_code == 0
    removal.remove_from_cluster.assert_awaited_once()
    assert send.called is is_owner
    assert ("c2" not in folder.list_clusters()) is is_owner
    assert ("belongs to another cluster" not in result.output) is is_owner


def test_nats_is_kept_for_the_owner_of_a_name(tmp_path, monkeypatch, site, member):
    folder = FederationCredentials(tmp_path / "nats", ["c2"]).folder
    monkeypatch.setattr(removal, "find_cluster_hosting_nats", AsyncMock(return_value=site))

    result = CliRunner().invoke(uninstall, ["kind-c3", "--nats-dir", str(folder.path)])

    assert "c2 still use it" in str(result.exception)
    assert folder.exists()
