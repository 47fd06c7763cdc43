"""Commands protect the NATS server from outdated copies of the folder, and survive its loss."""

import asyncio
import datetime as dt
import shutil
from contextlib import nullcontext, suppress
from unittest.mock import AsyncMock, Mock

import pytest
from click.testing import CliRunner

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.process.clock import SystemClock
from mcs.commands.nats import nats as nats_command
from mcs.deployment.nats_server import list_initial_members
from mcs.errors import BadSettings, Forbidden, NotFound, NotReady, Unreachable
from mcs.install import install, nats, nats_reload, nats_rollout, uninstall
from mcs.install.ownership import create_namespaces
from mcs.install.plan import InstallOptions
from mcs.install.sites import InstallationSite
from mcs.kubernetes.kinds import SECRETS
from mcs.testing.api_server.cluster import MemoryCluster

FORWARDED = "kubernetes://c1/mcs-nats/nats-0/4222"


class Host(InstallationSite):
    """A cluster that stores only Secrets, because `MemoryCluster` has no server-side apply."""

    async def apply(self, objects):
        for secret in (each for each in objects if each["kind"] == "Secret"):
            name, namespace = secret["metadata"]["name"], secret["metadata"]["namespace"]
            with suppress(NotFound):
                await self.api.delete(SECRETS, name, namespace=namespace)
            await self.api.create(SECRETS, secret, namespace=namespace)


@pytest.fixture
def host(monkeypatch):
    site = Host("c1", "c1", MemoryCluster("c1", SystemClock()))
    asyncio.run(create_namespaces(site, ["mcs-nats", "mcs-system"]))
    for module in nats, install, uninstall:
        monkeypatch.setattr(module, "connect_to_clusters", lambda *_, **__: nullcontext([site]))
    monkeypatch.setattr(nats_rollout, "wait_for_workloads", AsyncMock())
    for module in nats, nats_reload, nats_rollout:
        monkeypatch.setattr(module, "reload_nats", AsyncMock())
    return site


@pytest.fixture
def folder(tmp_path, host):
    """A folder and its server as an older release left them, without a record of revocations."""
    made, members = CredentialsFolder(tmp_path / "nats"), list_initial_members(["c2", "c1"])
    made.update(dt.datetime.now(dt.UTC), add=members)
    made.save_server_location("c1", FORWARDED)
    asyncio.run(host.apply([made.read_server_secret(), made.read_member_secret(members[-1])]))
    return made


def run(folder, line):
    words = [*line.split(), f"--nats-dir={folder.path}"]
    result = CliRunner().invoke(nats_command, words, catch_exceptions=False)
    assert result.exit_code == 0
    return result.output


def copy(folder, name="copy"):
    return CredentialsFolder(shutil.copytree(folder.path, folder.path.with_name(name)))


def read_secret(host):
    return asyncio.run(host.read_if_exists(SECRETS, "nats-server", "mcs-nats"))


@pytest.mark.parametrize(
    ("changes", "line", "cause"),
    [
        (["add c3"], "renew", "lock out cluster c3"),
        (["add ann --role operator"], "remove c2", "lock out operator ann"),
        (["remove c2"], "add c4", "restore the revoked credentials of cluster c2"),
        (["remove c2", "add c2"], "init c1", "lock out cluster c2, and restore"),
    ],
)
def test_an_outdated_copy_changes_nothing(folder, host, changes, line, cause):
    outdated = copy(folder)
    for change in changes:
        run(folder, change)
    before = read_secret(host), outdated.list_members()

    with pytest.raises(BadSettings, match=cause):
        run(outdated, line)
    with pytest.raises(BadSettings, match=cause):
        asyncio.run(nats.update_nats_server(outdated, Mock()))
    with pytest.raises(BadSettings, match=cause):
        asyncio.run(install.install(InstallOptions(clusters=["c1"], image=""), outdated, Mock()))
    with pytest.raises(BadSettings, match=cause):
        asyncio.run(uninstall.uninstall(["c1"], outdated, Mock(), delete_pods=False))

    assert (read_secret(host), outdated.list_members()) == before


def test_a_copy_with_the_same_members_works_and_keeps_the_record_of_revocations(folder):
    without_c3 = copy(folder, "first")
    run(folder, "add c3")
    with_c3 = copy(folder, "second")
    run(folder, "remove c3")

    run(without_c3, "renew")

    with pytest.raises(BadSettings, match="revoked credentials of cluster c3"):
        run(with_c3, "renew")


def test_a_later_run_completes_interrupted_changes(folder, host):
    before, host.api.before = host.api.before, AsyncMock(side_effect=Unreachable("timeout"))
    for line in "remove c2", "add c3":
        with pytest.raises(NotReady):
            run(folder, line)
    host.api.before = before

    run(folder, "renew")

    assert read_secret(host)["data"] == folder.read_server_secret()["data"]


def test_a_deleted_certificate_and_a_restored_server_do_not_make_a_folder_outdated(folder, host):
    backup = folder.read_server_secret()
    (folder.path / "clusters/c2/tls.crt").unlink()
    run(folder, "add c2")
    asyncio.run(host.apply([backup]))

    run(folder, "renew")

    assert read_secret(host)["data"] == folder.read_server_secret()["data"]


def test_the_error_explains_how_to_continue_with_an_old_backup_of_the_folder(folder, host):
    backup = copy(folder)
    run(folder, "add c3")
    with pytest.raises(BadSettings, match="--context c1 -n mcs-nats delete secret nats-server"):
        run(backup, "renew")

    asyncio.run(host.api.delete(SECRETS, "nats-server", namespace="mcs-nats"))
    run(backup, "add c3")

    assert read_secret(host)["data"] == backup.read_server_secret()["data"]


@pytest.mark.parametrize("error", [Unreachable("timeout"), BadSettings("no such context")])
def test_a_new_address_replaces_the_location_of_a_lost_server(folder, monkeypatch, error):
    monkeypatch.setattr(nats, "connect_to_clusters", Mock(side_effect=error))
    with pytest.raises(type(error), match=r"(?s)NATS runs in c1.*backup\.md"):
        asyncio.run(nats.update_nats_server(folder, Mock()))

    assert "mcs install c1" in run(folder, "init --host 127.0.0.2")

    assert (folder.server_kube_context, folder.local_url) == ("", "tls://127.0.0.2:4222")


@pytest.mark.parametrize(
    ("error", "options"),
    [
        (None, "--host 127.0.0.2"),
        (Forbidden("no access"), "--host 127.0.0.2"),
        (Unreachable("timeout"), "--host 127.0.0.2 --host 127.0.0.1"),
        (Unreachable("timeout"), "--port 443"),
    ],
)
def test_a_server_that_may_still_be_in_use_keeps_its_location(folder, host, error, options):
    host.api.before = AsyncMock(side_effect=error)

    with pytest.raises(NotReady) if error else nullcontext():
        run(folder, f"init {options}")

    assert (folder.server_kube_context, folder.local_url) == ("c1", FORWARDED)
