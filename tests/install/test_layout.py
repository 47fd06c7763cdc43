"""With an external NATS server, `mcs install` never resets the federation's policy."""

import datetime as dt

import pytest

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.adapters.process.clock import SystemClock
from mcs.app.log_source import LogSource
from mcs.deployment.nats_server import list_initial_members
from mcs.errors import BadSettings
from mcs.events.decisions import Policy
from mcs.install import layout
from mcs.install.site_values import apply_values
from mcs.install.sites import InstallationSite
from mcs.kubernetes.status.rollout import ReplicatedWorkload
from mcs.testing.api_server.cluster import MemoryCluster
from tests.adapters.archive.exports import export_to_folder
from tests.install.given_values import parse_options
from tests.log_builder import World, node
from tests.support.logs import WorldLog

pytestmark = pytest.mark.real_time


def build_site(name, *deployments):
    installed = dict.fromkeys(deployments, ReplicatedWorkload())
    return InstallationSite(name, name, MemoryCluster(name, SystemClock()), deployments=installed)


async def choose(tmp_path, monkeypatch, sites, *, silent_s=0, policy=None, values=""):
    """Call `choose_layout` with an event log whose last decision is `silent_s` seconds old."""
    world = World(policy=Policy(score="binpack", reserve_after_s=1800, lost_after_s=120))
    world.join("a", node())
    world.cycle()
    world.now_ns += silent_s * 10**9
    world.heartbeat("a")
    await export_to_folder(WorldLog(world).broker, tmp_path / "log")
    exported = LogSource(folder=str(tmp_path / "log"))
    monkeypatch.setattr("mcs.install.nats.build_log_source", lambda *_: exported)
    folder = CredentialsFolder(tmp_path / "nats")
    members = list_initial_members(["a", "b"])
    folder.update(dt.datetime.now(dt.UTC), add=members, server_hosts=["nats.example.com"])
    options = parse_options(values, policy=policy or {})
    sites = [apply_values(site, options) for site in sites]
    return await layout.choose_layout(sites, folder, options)


async def test_values_add_a_scheduler_and_the_web_ui_to_one_cluster(tmp_path, monkeypatch):
    sites = [build_site("b"), build_site("c")]

    chosen = await choose(
        tmp_path, monkeypatch, sites, values="scheduler.enabled=true,ui.enabled=true"
    )

    assert [site.name for site in (*chosen.schedulers, *chosen.ui_sites)] == ["b", "b"]
    assert chosen.recorded_policy["score"] == "binpack"


@pytest.mark.parametrize(
    ("values", "message"),
    [
        ("scheduler.options.keep=7d", "none of the named clusters runs the scheduler"),
        ("natsServer.image=nats:3", "cannot apply natsServer"),
        ("agent.enabled=false", "would run no component"),
    ],
)
async def test_values_without_an_effect_are_refused(tmp_path, monkeypatch, values, message):
    with pytest.raises(BadSettings, match=message):
        await choose(tmp_path, monkeypatch, [build_site("b")], values=values)


async def test_installed_schedulers_stay_in_their_clusters_even_if_another_is_named_first(
    tmp_path, monkeypatch
):
    sites = [build_site("b"), build_site("a", "mcs-scheduler"), build_site("c", "mcs-scheduler")]

    assert (await choose(tmp_path, monkeypatch, sites, silent_s=60)).schedulers == sites[1:]


async def test_no_scheduler_is_installed_while_another_cluster_has_an_active_scheduler(
    tmp_path, monkeypatch
):
    assert (await choose(tmp_path, monkeypatch, [build_site("b")])).schedulers == []


async def test_a_policy_change_is_refused_if_no_named_cluster_runs_the_scheduler(
    tmp_path, monkeypatch
):
    with pytest.raises(BadSettings, match="none of the named clusters runs the scheduler"):
        await choose(tmp_path, monkeypatch, [build_site("b")], policy={"score": "spread"})


async def test_a_replacement_scheduler_starts_with_the_recorded_policy(tmp_path, monkeypatch):
    sites = [build_site("b")]

    chosen = await choose(tmp_path, monkeypatch, sites, silent_s=60)

    assert chosen.schedulers == sites
    assert chosen.recorded_policy == {"score": "binpack", "lost_after_s": 120}
