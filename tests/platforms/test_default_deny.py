"""mcs on imitations of k3s and OpenShift, with default-deny NetworkPolicies in its namespaces."""

import pytest

from tests.platforms.first_day import MARKS, FirstDay, build_fetch_arguments
from tests.platforms.installation import build_server, deny_all_traffic, run_installation
from tools.cluster.commands import Options

pytestmark = [*MARKS, pytest.mark.needs("kube-router")]


@pytest.fixture(scope="module")
def clusters():
    with run_installation(
        Options(platform="k3s", network_policies=True),
        Options(platform="OpenShift", network_policies=True),
    ) as started:
        yield started


class TestFirstDay(FirstDay):
    pass


async def test_the_same_policy_blocks_a_server_that_has_no_other_policy(clusters):
    plane, fetch = clusters.planes["c1"], build_fetch_arguments("local-c1", "control.closed")
    await plane.kubectl("create", "namespace", "closed")
    await plane.apply(build_server("control", {}, "closed"))
    await clusters.expect("c1", fetch, "control")

    await deny_all_traffic(plane, "closed")

    await clusters.expect("c1", f"{fetch} || true", "Connection refused")
