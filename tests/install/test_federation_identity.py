"""A credentials folder from an earlier installation does not capture new clusters."""

import datetime as dt
import io
from contextlib import nullcontext

import pytest

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.process.clock import SystemClock
from mcs.commands.cli_support.progress import InstallProgressDisplay
from mcs.commands.install import _confirm_join
from mcs.deployment.nats_server import list_initial_members
from mcs.errors import BadSettings
from mcs.install import federation_identity
from mcs.install.federation_identity import check_federation
from mcs.install.ownership import create_namespaces
from mcs.install.sites import InstallationSite
from mcs.kubernetes.kinds import SECRETS
from mcs.testing.api_server.cluster import MemoryCluster


def build_site(name):
    return InstallationSite(name, name, MemoryCluster(name, SystemClock()))


@pytest.fixture
def folder(tmp_path):
    made = CredentialsFolder(tmp_path)
    made.update(dt.datetime.now(dt.UTC), add=list_initial_members(["kind-c1"]))
    made.save_server_location("kind-c1", "")
    return made


@pytest.fixture
def host(monkeypatch):
    site = build_site("kind-c1")
    monkeypatch.setattr(federation_identity, "connect_to_clusters", lambda _: nullcontext([site]))
    return site


async def test_a_cluster_that_was_created_again_does_not_inherit_the_federation(folder, host):
    with pytest.raises(BadSettings, match=r"(?s)earlier installation.*To start a new federation"):
        await check_federation([host], folder)


async def test_joining_needs_a_confirmation_unless_the_command_names_a_member(folder, host):
    await create_namespaces(host, ["mcs-nats"])
    await host.api.create(SECRETS, folder.read_server_secret(), namespace="mcs-nats")

    assert await check_federation([build_site("prod-a")], folder)
    assert not await check_federation([build_site("prod-a"), host], folder)


def test_a_script_adds_other_clusters_to_a_federation_in_kind_only_explicitly(folder):
    steps = InstallProgressDisplay()

    _confirm_join(folder, steps, [build_site("kind-c2")], is_explicit=False)
    _confirm_join(folder, steps, [build_site("prod-a")], is_explicit=True)
    with pytest.raises(BadSettings, match="existing federation of kind-c1"):
        _confirm_join(folder, steps, [build_site("prod-a")], is_explicit=False)


@pytest.mark.parametrize(("typed", "answer"), [("y\n", True), ("\n", False)])
def test_a_user_at_a_terminal_decides(monkeypatch, typed, answer):
    keyboard = io.StringIO(typed)
    keyboard.isatty = lambda: True
    monkeypatch.setattr("sys.stdin", keyboard)
    monkeypatch.setattr("rich.console.Console.is_terminal", True)

    with InstallProgressDisplay() as steps:
        assert steps.confirm("Add?", unattended=not answer) is answer
