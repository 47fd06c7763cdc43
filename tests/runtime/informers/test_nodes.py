"""The node informer: real and virtual nodes."""

import asyncio
import contextlib

from mcs.events.observations import NodeObserved
from mcs.kubernetes.kinds import NODES, Metadata, Node, NodeStatus
from mcs.names import PROVIDER, VIRTUAL_NODE_TAINT
from mcs.runtime.informers.nodes import NodeInformer
from mcs.testing.api_server.cluster import MemoryCluster
from tests.support.clocks import LeapingClock
from tests.support.members import KEYS
from tools.polling import eventually

VIRTUAL = {VIRTUAL_NODE_TAINT: PROVIDER}


class Bench:
    def __init__(self):
        clock = LeapingClock()
        self.cluster = MemoryCluster("c1", clock)
        self.nodes = NodeInformer(self.cluster, KEYS, clock)
        self.changes = []
        self.nodes.add_virtual_node_handler(self._record)
        self.nodes.add_real_node_handler(self._record)

    def _record(self, before, after):
        self.changes.append((name_of(before), name_of(after)))

    @contextlib.asynccontextmanager
    async def running(self):
        task = asyncio.create_task(self.nodes.run())
        try:
            await self.nodes.synced.wait()
            yield self.nodes
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    async def create(self, name, labels=None):
        await self.cluster.create(NODES, {"metadata": {"name": name, "labels": labels or {}}})


def name_of(node):
    return node and (node.name if isinstance(node, NodeObserved) else node.metadata.name)


async def test_real_and_virtual_nodes_are_cached_separately():
    bench = Bench()
    await bench.create("n1")
    await bench.create("mcs-c2", VIRTUAL)
    async with bench.running() as nodes:
        names = nodes.virtual.keys()

        assert list(nodes.real) == ["n1"]
        assert list(names) == ["mcs-c2"]

        await bench.create("mcs-c3", VIRTUAL)
        await eventually(lambda: "mcs-c3" in names)


async def test_the_node_informer_calls_its_handlers_for_each_change():
    bench = Bench()
    await bench.create("n1")
    async with bench.running() as nodes:
        await bench.cluster.patch(NODES, "n1", {"spec": {"unschedulable": True}})
        await eventually(lambda: nodes.real["n1"].cordoned)
        await bench.cluster.delete(NODES, "n1")
        await eventually(lambda: not nodes.real)

    assert bench.changes == [(None, "n1"), ("n1", "n1"), ("n1", None)]


async def test_a_relist_removes_cached_nodes_that_no_longer_exist():
    bench = Bench()
    for name in "ab":
        await bench.create(name)
    async with bench.running() as nodes:
        bench.changes.clear()
        bench.cluster.break_watches()
        await bench.cluster.delete(NODES, "a")
        # Compaction prevents the watch from resuming and forces a relist.
        bench.cluster.compact()
        await eventually(lambda: "a" not in nodes.real)

    assert bench.changes == [("a", None)]


async def test_a_node_that_becomes_virtual_is_removed_from_the_cache_of_real_nodes():
    bench = Bench()
    await bench.create("n1")
    async with bench.running() as nodes:
        await bench.cluster.patch(NODES, "n1", {"metadata": {"labels": VIRTUAL}})
        await eventually(lambda: nodes.virtual)

        assert not nodes.real
    assert bench.changes[1:] == [("n1", None), (None, "n1")]


async def test_the_node_informer_caches_real_nodes_as_node_observed_events():
    bench = Bench()
    amounts = {"cpu": "4", "pods": "110"}
    for name in "ab":
        metadata = {"name": name, "labels": {"zone": "z"}}
        await bench.cluster.create(
            NODES, {"metadata": metadata, "status": {"allocatable": amounts}}
        )
    async with bench.running() as nodes:
        a, b = nodes.real.values()

        assert a == NodeObserved(
            name="a",
            allocatable={"cpu": 4000, "pods": 110},
            labels={"zone": "z"},
            ready=False,
            pool="default",
        )
        assert a.allocatable is b.allocatable


async def test_a_node_with_bad_quantities_is_ignored(caplog):
    bench = Bench()
    await bench.create("n1")
    async with bench.running() as nodes:
        status = NodeStatus(allocatable={"cpu": "?"})
        nodes.update(Node(metadata=Metadata(name="n1"), status=status))

        assert not nodes.real
    assert bench.changes == [(None, "n1"), ("n1", None)]
    assert "node n1 is ignored" in caplog.text


async def test_dra_devices_are_added_unless_a_device_plugin_reports_the_resource():
    bench = Bench()
    for name, amount in ("old", 4), ("new", 0):
        status = {"allocatable": {"nvidia.com/gpu": str(amount)}}
        await bench.cluster.create(NODES, {"metadata": {"name": name}, "status": status})
    async with bench.running() as nodes:
        nodes.set_devices({"": {"a/camera": 1}, "old": {"nvidia.com/gpu": 8, "a/gpu": 8}})
        assert nodes.real["old"].allocatable == {"a/camera": 1, "a/gpu": 8, "nvidia.com/gpu": 4}

        nodes.set_devices({"new": {"nvidia.com/gpu": 8}})
        assert nodes.real["old"].allocatable == {"nvidia.com/gpu": 4}
        assert nodes.real["new"].allocatable == {"nvidia.com/gpu": 8}
