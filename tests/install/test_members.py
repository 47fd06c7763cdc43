"""`mcs install` reports the clusters that have joined the federation."""

import pytest

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.app.log_source import LogSource
from mcs.errors import NotReady
from mcs.install import members
from mcs.install.sites import InstallationSite
from tests.adapters.archive.exports import export_to_folder
from tests.log_builder import World, node
from tests.support.logs import WorldLog


class RecordedProgress:
    """A progress display that collects the completed steps."""

    def __init__(self):
        self.steps = []

    def waiting(self, subject, text):
        pass

    def done(self, text):
        self.steps.append(text)


@pytest.mark.real_time
@pytest.mark.parametrize(
    ("names", "message"),
    [
        (["prod-a"], "prod-a is in the federation"),
        (["prod-a", "prod-b"], "prod-a, prod-b are in the federation"),
    ],
)
async def test_the_verb_agrees_with_the_number_of_named_clusters(
    names, message, tmp_path, monkeypatch
):
    world = World()
    world.join("prod-a", node())
    world.join("prod-b", node())
    world.cycle()
    await export_to_folder(WorldLog(world).broker, tmp_path / "log")
    exported = LogSource(folder=str(tmp_path / "log"))
    monkeypatch.setattr("mcs.install.nats.build_log_source", lambda *_: exported)
    sites = [InstallationSite(name, name, None) for name in names]
    progress = RecordedProgress()

    await members.wait_for_clusters_to_join(sites, CredentialsFolder(tmp_path), progress)

    assert progress.steps == [message]


@pytest.mark.real_time
async def test_the_wait_fails_if_the_active_scheduler_has_another_policy(tmp_path, monkeypatch):
    world = World()
    world.join("prod-a", node())
    world.cycle()
    await export_to_folder(WorldLog(world).broker, tmp_path / "log")
    exported = LogSource(folder=str(tmp_path / "log"))
    monkeypatch.setattr("mcs.install.nats.build_log_source", lambda *_: exported)
    monkeypatch.setattr(members, "_TIMEOUT_S", 0.0)
    arguments = ([], CredentialsFolder(tmp_path), RecordedProgress())

    with pytest.raises(NotReady, match="the active scheduler still has --lost-after 40"):
        await members.wait_for_clusters_to_join(*arguments, {"lost_after_s": 120})
