"""A control plane that is shared by all tests that do not disrupt it."""

import asyncio

import pytest

from tools.cluster.controlplane import ControlPlane


@pytest.fixture(scope="package")
def plane():
    """Yield a shared control plane with three nodes. Each test must use its own object names."""
    shared = ControlPlane("shared")
    try:
        asyncio.run(shared.start())
        asyncio.run(shared.add_nodes(3))
        yield shared
    finally:
        shared.close()
