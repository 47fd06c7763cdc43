"""mcs on imitations of AKS and EKS."""

import pytest

from tests.platforms.first_day import MARKS, FirstDay
from tests.platforms.installation import run_installation
from tools.cluster.commands import Options

pytestmark = MARKS


@pytest.fixture(scope="module")
def clusters():
    with run_installation(Options(platform="AKS"), Options(platform="EKS")) as started:
        yield started


class TestFirstDay(FirstDay):
    pass


async def test_logs_work_again_after_the_leading_agent_has_been_replaced(clusters):
    selector = "--selector=app.kubernetes.io/name=mcs-agent"
    deleted = await clusters.planes["c2"].kubectl("delete", "pod", "-n", "mcs-system", selector)

    assert "mcs-agent" in deleted
    await clusters.expect("c2", "logs deployment/remote-c2", "started\n")
