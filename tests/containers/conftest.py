"""Fixtures for two clusters with real containers.

Pods are created in `source` or in `target`, and run in `target`.
"""

import asyncio
from contextlib import contextmanager

import pytest

from tests.containers.pods import FOLDER, HOME, NAMESPACE, objects
from tools.cluster.kubelet import NodeOptions
from tools.federation import Federation


# The federation uses half a CPU core while it runs, so it ends with the module.
@pytest.fixture(scope="module")
def federation():
    with clusters() as started:
        yield started


@contextmanager
def clusters(programs=None, **options):
    """Start a federation with these options, and add `programs` to its container images."""
    node = NodeOptions(programs={"report": FOLDER / "report.sh", **(programs or {})})
    federation = Federation("source", "target", roles={"source": "--source"}, node=node, **options)

    async def start():
        await federation.start()
        for name, namespace in (("source", NAMESPACE), ("target", NAMESPACE), ("target", HOME)):
            plane = federation.planes[name]
            await plane.apply(objects(name, namespace))
            path = f"/api/v1/namespaces/{namespace}/serviceaccounts/default"
            await plane.api.wait(path, lambda _: True)

    try:
        asyncio.run(start())
        yield federation
    finally:
        federation.close()
