"""mcs on two imitations of OpenShift, which allocate different IDs to the same namespace."""

import pytest

from tests.platforms.first_day import MARKS, FirstDay
from tests.platforms.installation import run_installation
from tools.cluster.commands import Options
from tools.cluster.platforms.openshift import MASTER_LABEL
from tools.cluster.platforms.security_constraints import UID_RANGE

pytestmark = MARKS


@pytest.fixture(scope="module")
def clusters():
    with run_installation(Options(platform="OpenShift"), Options(platform="OpenShift")) as started:
        yield started


class TestFirstDay(FirstDay):
    pass


async def test_a_remote_pod_runs_as_the_user_that_its_target_has_allocated(clusters):
    namespace = await clusters.planes["c2"].api.get("/api/v1/namespaces/default")
    user = namespace["metadata"]["annotations"][UID_RANGE].partition("/")[0]

    await clusters.expect("c1", "exec deployment/remote-c1 -- id -u", f"{user}\n")


async def test_no_virtual_node_has_the_label_that_the_etcd_operator_selects(clusters):
    nodes = await clusters.planes["c1"].kubectl("get", "nodes", "--show-labels")

    assert "mcs-kind-c2" in nodes
    assert MASTER_LABEL not in nodes
