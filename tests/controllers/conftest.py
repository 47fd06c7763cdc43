"""Two clusters of eight cores each, with a real Kueue in both; and two with real containers."""

import asyncio
import itertools

import pytest
import yaml

from tests.containers.conftest import clusters
from tests.control_planes.conftest import opt_in, remove
from tests.controllers.queues import queue
from tests.controllers.relayed import relayed_clusters
from tests.docs.pages import sections
from tools.cluster.cluster_dns import cluster_dns
from tools.cluster.kube_proxy import kube_proxy
from tools.federation import Federation
from tools.third_party.kueue import OPTIONS, Kueue

# Kueue evicts a workload whose pods are not ready for this long.
READY_S = 15
AT_HOME = {
    "manageJobsWithoutQueueName": True,
    "waitForPodsReady": {"timeout": f"{READY_S}s", "recoveryTimeout": f"{READY_S}s"},
    **yaml.safe_load(
        sections("administration/quotas.md", level=2)["Set a quota for DRA devices"]
        .split("```")[1]
        .removeprefix("yaml")
    ),
}
_numbers = itertools.count(1)


@pytest.fixture(scope="package")
def federation():
    made = Federation("c1", "c2", options=OPTIONS, policy={"stuck-after": 3, "backoff": 2})
    kueues = []

    async def start():
        await made.start()
        for name, kind in (("c1", "small"), ("c2", "large")):
            await made.planes[name].add_nodes(2, cpu="4", prefix=name, labels={"type": kind})
        kueues.append(Kueue(made.planes["c1"], AT_HOME))
        kueues.append(Kueue(made.planes["c2"]))
        await asyncio.gather(*(kueue.__aenter__() for kueue in kueues))

    try:
        asyncio.run(start())
        yield made
    finally:
        for kueue in kueues:
            kueue.close()
        made.close()


@pytest.fixture
def namespace(federation):
    """Create a namespace in both clusters, with a queue of four cores in the source."""
    name = f"test-{next(_numbers)}"

    async def start():
        await opt_in(federation, name)
        await federation.planes["c1"].apply(queue(name, 4))

    asyncio.run(start())
    yield name
    asyncio.run(remove(federation, name))


@pytest.fixture(scope="package")
def relayed():
    """Start the clusters `source` and `target`, which only their relays connect."""
    with relayed_clusters() as started:
        yield started


@pytest.fixture(scope="module")
def containers():
    """Start the clusters `source` and `target`, with working Services and DNS in containers."""
    with clusters() as started:
        added = {f"kube-proxy-{name}": kube_proxy(each) for name, each in started.planes.items()}
        added["dns"] = cluster_dns(started.planes["target"])
        started.extra |= added
        for process in added.values():
            asyncio.run(process.start())
        yield started
