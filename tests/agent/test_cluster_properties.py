"""Tests for reading cluster labels from ClusterProperty objects."""

import pytest

from mcs.agent.cluster_properties import read_cluster_property_labels
from mcs.errors import Forbidden, Invalid, NotFound, Unreachable
from mcs.kubernetes.cluster_labels import CLUSTER_PROPERTY_KINDS
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.clocks import LeapingClock

NO_KIND = NotFound("no such kind", code=404)


@pytest.mark.parametrize(
    ("served", "failures", "labels"),
    [
        (0, [], {"country": "de"}),
        (0, [Unreachable("no answer"), Unreachable("no answer")], {"country": "de"}),
        (1, [NO_KIND], {"country": "de"}),
        (1, [NO_KIND, NO_KIND], {}),
        (0, [Forbidden("may not list", code=403)], {}),
        (0, [Invalid("a broken definition", code=422)], {}),
    ],
)
async def test_cluster_properties_become_labels_if_the_agent_can_read_them(
    served, failures, labels
):
    clock = LeapingClock()
    cluster = MemoryCluster("c1", clock)
    stated = {"metadata": {"name": "country"}, "spec": {"value": "de"}}
    await cluster.create(CLUSTER_PROPERTY_KINDS[served], stated)

    async def fail(_request):
        if failures:
            raise failures.pop(0)

    cluster.before = fail
    assert await read_cluster_property_labels(cluster, clock) == labels
    assert not failures
