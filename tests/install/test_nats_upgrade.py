"""`mcs install` restarts NATS last. `test_install_in_steps.py` checks this on real clusters."""

from unittest.mock import AsyncMock, Mock

import pytest

from mcs.app.log_source import LogSource
from mcs.events import SCHEMA, subjects
from mcs.events.observations import ClusterHeartbeat
from mcs.install import nats_upgrade
from mcs.install.sites import InstallationSite
from mcs.kubernetes.status.rollout import ReplicatedWorkload, WorkloadSpec
from mcs.names import RELAY_APP
from tests.adapters.archive.exports import export_to_folder
from tests.log_builder import World, node
from tests.support.logs import WorldLog

pytestmark = pytest.mark.real_time


@pytest.fixture
def finish(tmp_path, monkeypatch):
    """Return a function that finishes an upgrade, and returns its steps and warnings.

    NATS runs in c1. The arguments `schema` and `relay` describe the agent of c2.
    """

    async def run(named, *, paused="", schema=SCHEMA, relay=True, is_pending=True):
        world, steps, progress, sites = World(), AsyncMock(), Mock(), {}
        for name in "c1", "c2":
            world.join(name, node())
            deployment = ReplicatedWorkload(spec=WorkloadSpec(paused=name == paused))
            sites[name] = InstallationSite(name, name, None, deployments={RELAY_APP: deployment})
        world.observe("c2", subjects.CLUSTER, ClusterHeartbeat(relay=relay), schema=schema)
        world.cycle()
        await export_to_folder(WorldLog(world).broker, tmp_path / "log")
        exported = LogSource(folder=str(tmp_path / "log"))
        monkeypatch.setattr("mcs.install.nats.build_log_source", lambda *_: exported)
        for name, replacement in {
            "connect_to_nats_host": AsyncMock(return_value=sites["c1"]),
            "is_restart_pending": AsyncMock(return_value=is_pending),
            "wait_for_reload": AsyncMock(),
            "wait_for_replaced_pods": steps.drain,
            "apply_nats_server": steps.restart,
        }.items():
            monkeypatch.setattr(nats_upgrade, name, replacement)

        await nats_upgrade.finish_nats_upgrade(None, [*map(sites.get, named)], Mock(), progress)

        done = [f"{step} {arguments[0].name}" for step, arguments, _ in steps.mock_calls]
        return done, [call.args[0] for call in progress.warn.call_args_list]

    return run


async def test_nats_restarts_after_the_old_relays_of_all_named_clusters_are_gone(finish):
    assert await finish(["c1", "c2"], schema=10) == (["drain c1", "drain c2", "restart c1"], [])


@pytest.mark.parametrize("other", [{}, {"schema": 20}, {"schema": 10, "relay": False}])
async def test_another_cluster_without_an_old_relay_does_not_delay_the_restart(finish, other):
    assert await finish(["c1"], **other) == (["drain c1", "restart c1"], [])


@pytest.mark.parametrize(
    ("named", "fleet", "cluster"),
    [
        (["c1"], {"schema": 10}, "c2"),
        (["c1", "c2"], {"paused": "c2"}, "c2"),
        (["c2"], {"paused": "c1"}, "c1"),
    ],
)
async def test_an_old_or_paused_relay_postpones_the_restart(finish, named, fleet, cluster):
    steps, [warning] = await finish(named, **fleet)

    assert steps == []
    assert f"the relay in {cluster} is" in warning


async def test_a_current_server_causes_neither_a_wait_nor_a_warning(finish):
    assert await finish(["c1"], paused="c1", schema=10, is_pending=False) == ([], [])
