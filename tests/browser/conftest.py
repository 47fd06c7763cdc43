"""The browser and the web UI servers that several tests share."""

import asyncio
import contextlib

import pytest

from tests.browser.logs import build_gpu_world, build_hundred_clusters
from tests.browser.pages import exported, served, share_browser
from tests.coroutines import open_real_time_runner


@pytest.fixture(scope="module", autouse=True)
def shared_runner():
    """Run all tests of a module in one Chromium, because starting it takes longer than a test."""
    with open_real_time_runner() as runner:
        stack = contextlib.AsyncExitStack()
        runner.run(stack.enter_async_context(share_browser()))
        yield runner
        runner.run(stack.aclose())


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
