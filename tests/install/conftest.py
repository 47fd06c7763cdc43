"""Real clusters for the tests that install mcs."""

import asyncio

import pytest

from tools.cluster.fresh_clusters import FreshClusters


@pytest.fixture(scope="module")
def clusters():
    """Yield two clusters with working Services, and without mcs."""
    made = FreshClusters("c1", "c2", services=True)
    asyncio.run(made.__aenter__())
    yield made
    asyncio.run(made.__aexit__(None, None, None))
