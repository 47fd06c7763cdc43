"""Two clusters with real containers: pods are created in `source` and run in `target`, or both in
`target`.
"""

import asyncio
from contextlib import contextmanager

import pytest

from tests.containers.pods import FOLDER, HOME, NAMESPACE, objects
from tools.cluster.kubelet import NodeOptions
from tools.federation import Federation


@pytest.fixture(scope="module")  # it costs others half a core
def federation():
    with clusters() as started:
        yield started


@contextmanager
def clusters(programs=None, **options):
    """A federation with these options; its images may have more `programs`."""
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
