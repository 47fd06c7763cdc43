"""mcs on clusters whose nodes, pods, Services and load balancers have only IPv6 addresses."""

import pytest

from tests.platforms.first_day import MARKS, FirstDay
from tests.platforms.installation import run_installation
from tools.cluster.commands import Options

pytestmark = MARKS


@pytest.fixture(scope="module")
def clusters():
    with run_installation(Options(ip_versions=(6,)), Options(ip_versions=(6,))) as started:
        yield started


class TestFirstDay(FirstDay):
    pass
