"""`mcs uninstall` after a cluster has died; tests/install has the tests with live clusters."""

from click.testing import CliRunner

from mcs.commands.uninstall import uninstall
from mcs.errors import NotReady
from mcs.install import uninstall as removal
from tools.process.free_ports import reserve_port
from tools.servers.nats_credentials import FederationCredentials


def test_uninstall_reports_the_remaining_steps_if_nats_is_unreachable(tmp_path, monkeypatch):
    """If the cluster that ran NATS is lost, the others can still be uninstalled."""

    async def removed(clusters, *_, **__):
        return list(clusters)

    monkeypatch.setattr(removal, "uninstall", removed)
    folder = FederationCredentials(tmp_path / "nats", ["c1", "c2"]).folder
    port = reserve_port().port
    (folder.path / "operators/default/url").write_text(f"tls://127.0.0.1:{port}")

    result = CliRunner().invoke(uninstall, ["c2", "--nats-dir", str(folder.path)])

    assert isinstance(result.exception, NotReady)
    assert "uninstalled from c2, but the log could not be updated" in str(result.exception)
    assert f"delete {folder.path}" in str(result.exception)
    assert "c2" in {member.name for member in folder.list_members()}
