"""Web UI servers that several test modules share."""

import asyncio

import pytest

from tests.browser.logs import build_gpu_world, build_hundred_clusters
from tests.browser.pages import exported, served


def serve_world(world, tmp_path_factory):
    folder = tmp_path_factory.mktemp("web-ui") / "log"
    return served("--log", asyncio.run(exported(world, folder)))


@pytest.fixture(scope="session")
def gpu_ui(tmp_path_factory):
    """Serve the log of `build_gpu_world`, and return the address."""
    with serve_world(build_gpu_world(), tmp_path_factory) as address:
        yield address


@pytest.fixture(scope="session")
def hundred_clusters_ui(tmp_path_factory):
    """Serve the log of `build_hundred_clusters`, and return the address."""
    with serve_world(build_hundred_clusters(), tmp_path_factory) as address:
        yield address
