"""Tests for pods on a virtual node that are not proxies, such as DaemonSet pods."""

from mcs.agent.virtual_nodes.kubelet import VirtualKubelet
from mcs.kubernetes.kinds import NODES, PODS
from mcs.kubernetes.nodes.virtual_nodes import build_node_manifest
from mcs.runtime.informers.nodes import NodeInformer
from tests.kubernetes.daemon_pods import daemon_manifest
from tests.support.members import KEYS, USER_POD, Log, Member, settled
from tools.polling import eventually

NODE = "mcs-c2"


class Source(Member):
    """A source cluster that runs the virtual kubelet."""

    def __init__(self):
        super().__init__(Log(), "c1")
        self.nodes = NodeInformer(self.cluster, KEYS, self.clock)
        self.pods._virtual_nodes = self.nodes.virtual.keys()
        self.nodes.add_virtual_node_handler(lambda _before, _after: self.pods.recompute_pod_roles())
        self.kubelet = VirtualKubelet(self.context(nodes=self.nodes))

    def acting(self):
        return self.running(self.nodes, self.kubelet)

    async def add_node(self):
        await self.cluster.create(NODES, build_node_manifest("c2", KEYS))

    async def daemon(self, name="d", **fields):
        manifest = daemon_manifest(NODE, name=name, **fields)
        return await self.cluster.create(PODS, manifest, namespace="default")

    def runs(self, name="d"):
        async def running():
            pod = await self.pod(name)
            return pod and pod.status.phase == "Running" and pod

        return eventually(running)


async def test_a_daemon_set_pod_on_a_virtual_node_is_shown_as_running_and_can_be_deleted():
    source = Source()
    async with source.acting():
        await source.add_node()
        await source.daemon()
        assert (await source.runs()).spec.node_name == NODE

        await source.cluster.delete(PODS, "d", namespace="default", grace_s=30)

        async def gone():
            return await source.pod("d") is None

        await eventually(gone)


async def test_a_daemon_set_pod_created_before_its_virtual_node_is_shown_as_running():
    source = Source()
    async with source.acting():
        await source.daemon()
        await eventually(lambda: source.pods.foreign)
        await settled()
        assert not (await source.pod("d")).spec.node_name

        await source.add_node()
        await source.runs()


async def test_a_daemon_set_pod_bound_before_its_virtual_node_exists_is_shown_as_running():
    source = Source()
    async with source.acting():
        await source.daemon(nodeName=NODE)
        await eventually(lambda: source.pods.others)

        await source.add_node()
        await source.runs()


async def test_relisting_running_daemon_set_pods_on_a_virtual_node_causes_no_api_writes():
    source = Source()
    async with source.acting():
        await source.add_node()
        for number in range(20):
            await source.daemon(f"d-{number}")
        for number in range(20):
            await source.runs(f"d-{number}")
        await settled()
        verbs = []

        async def record(request):
            verbs.append(request.verb)

        source.cluster.before = record
        source.cluster.break_watches()
        source.cluster.compact()  # no watch can be resumed
        await eventually(lambda: "list" in verbs)
        await settled()

        assert set(verbs) == {"list", "watch"}


async def test_an_ordinary_pod_bound_to_a_virtual_node_is_marked_failed_but_not_deleted():
    source = Source()
    async with source.acting():
        await source.add_node()
        await eventually(lambda: source.nodes.virtual)
        await source.create_proxy("ours")
        await source.bind("ours", NODE)
        spec = USER_POD["spec"] | {"nodeName": NODE}
        theirs = {"metadata": {"name": "theirs", "namespace": "default"}, "spec": spec}
        await source.cluster.create(PODS, theirs, namespace="default")

        async def rejected():
            return (await source.pod("theirs")).status.phase == "Failed"

        await eventually(rejected)
        assert (await source.pod("ours")).status.phase != "Failed"
