"""mcs on dual-stack clusters that differ in their primary IP family."""

import pytest

from tests.platforms.first_day import MARKS, FirstDay
from tests.platforms.installation import run_installation
from tools.cluster.commands import Options

pytestmark = MARKS


@pytest.fixture(scope="module")
def clusters():
    with run_installation(Options(ip_versions=(4, 6)), Options(ip_versions=(6, 4))) as started:
        yield started


class TestFirstDay(FirstDay):
    pass
