"""Federations of real control planes; each test has a namespace of its own.

The shared federation, c1 and c2 with three nodes of 4 CPU each, runs until the folder's last test.
Tests that kill processes or need other options start their own `tools.federation.Federation`.
"""

import asyncio
import itertools
from pathlib import Path

import pytest

from mcs.names import OPEN_NAMESPACE
from tests.control_planes import served_webhook
from tests.control_planes.replayed_log import nodes, replayed_log
from tools.federation import Federation

plane, webhook = served_webhook.plane, served_webhook.webhook

HERE = Path(__file__).parent
_numbers = itertools.count(1)


def pytest_collection_modifyitems(items):
    """Run modules with their own clusters first, so that the shared clusters start after them."""
    places = [place for place, item in enumerate(items) if HERE in item.path.parents]
    ours = [items[place] for place in places]
    sharing = {item.path for item in ours if shares_clusters(item)}
    ours.sort(key=lambda item: item.path in sharing)
    for place, item in zip(places, ours, strict=True):
        items[place] = item


def shares_clusters(item):
    return "federation" in item.fixturenames and not hasattr(item.module, "federation")


@pytest.fixture(scope="package")
def federation():
    federation = Federation("c1", "c2")

    async def start():
        await federation.start()
        for each in federation.planes.values():
            await each.add_nodes(3)
        async with replayed_log(federation) as log:
            await log.read_to(
                "all nodes",
                lambda state: all(len(nodes(state, name)) == 3 for name in federation.planes),
            )

    asyncio.run(start())
    yield federation
    federation.close()


@pytest.fixture
def namespace(federation):
    """A namespace with the mcs label in both clusters; deleted after the test."""
    name = f"test-{next(_numbers)}"
    asyncio.run(opt_in(federation, name))
    yield name
    asyncio.run(remove(federation, name))


async def opt_in(federation, name, *clusters):
    labels = OPEN_NAMESPACE
    manifest = {
        "apiVersion": "v1",
        "kind": "Namespace",
        "metadata": {"name": name, "labels": labels},
    }
    for cluster in clusters or federation.planes:
        api = federation.planes[cluster].api
        await federation.planes[cluster].apply([manifest])
        await api.wait(f"/api/v1/namespaces/{name}/serviceaccounts/default", lambda _: True)


async def remove(federation, name):
    for each in federation.planes.values():
        await each.kubectl("delete", "namespace", name, "--wait=false", "--ignore-not-found")
