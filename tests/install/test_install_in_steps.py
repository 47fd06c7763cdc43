"""No HTTP request fails if an upgrade takes several steps. The tests build on each other."""

import datetime as dt

import pytest

from mcs.adapters.nats.credentials_folder import CredentialsFolder
from mcs.deployment.nats_accounts import NatsMember, NatsRole
from tests.containers.steady_load import SteadyLoad
from tests.install.recorded_settings import succeed
from tests.install.released_version import NATS_POD, run_released_version

pytestmark = [
    pytest.mark.kubernetes,
    pytest.mark.soak,
    pytest.mark.needs("containerd", "coredns", "git"),
    pytest.mark.in_order,
]

RELAY = ("--namespace=mcs-system", "deployment/mcs-relay")


@pytest.fixture(scope="module")
def clusters(tmp_path_factory):
    with run_released_version(tmp_path_factory.mktemp("released")) as made:
        yield made


async def upgrade(clusters, context):
    """Upgrade one cluster under load. Return the output, and whether NATS was restarted."""
    before = await clusters.planes["c1"].api.get(NATS_POD)
    async with SteadyLoad(*clusters.planes.values()).expect_no_failures():
        output = await succeed(clusters, f"mcs install {context} --replicas 2 --image mcs:2")
    after = await clusters.planes["c1"].api.get(NATS_POD)
    return output, before["metadata"]["uid"] != after["metadata"]["uid"]


async def test_nats_loads_new_credentials_without_a_restart_while_a_cluster_is_older(clusters):
    # `mcs install` changes the folder in this way if it also names a new cluster.
    folder = CredentialsFolder(clusters.folder / ".config/mcs/nats")
    folder.update(dt.datetime.now(dt.UTC), add=[NatsMember(NatsRole.CLUSTER, "kind-c3")])

    output, is_restarted = await upgrade(clusters, "kind-c1")

    assert not is_restarted
    assert "postponed because the relay in kind-c2" in output


async def test_a_paused_relay_keeps_the_restart_postponed(clusters):
    await clusters.planes["c2"].kubectl("rollout", "pause", *RELAY)

    output, is_restarted = await upgrade(clusters, "kind-c2")

    assert not is_restarted
    assert "postponed because the relay in kind-c2" in output


async def test_the_upgrade_of_the_last_relay_restarts_nats_once(clusters):
    await clusters.planes["c2"].kubectl("rollout", "resume", *RELAY)

    for expects_restart in True, False:
        output, is_restarted = await upgrade(clusters, "kind-c2")
        assert is_restarted == expects_restart
        assert "postponed" not in output
