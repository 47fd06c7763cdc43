"""Tests for creating, repairing and deleting virtual nodes, and for their readiness."""

import contextlib

import pytest

from mcs.agent.virtual_nodes import controller
from mcs.agent.virtual_nodes.controller import VirtualNodeController
from mcs.errors import Forbidden
from mcs.events.decisions import ClusterLost, ClusterRecovered, ClusterRemoved
from mcs.events.observations import ClusterHeartbeat, ClusterJoined
from mcs.kubernetes.kinds import LEASES, NAMESPACES, NODES, PODS
from mcs.kubernetes.nodes.virtual_nodes import LEASE_NAMESPACE, KubeletAddress
from mcs.kubernetes.platforms import OPENSHIFT_UID_RANGE
from mcs.names import format_virtual_node_name
from mcs.ports import Stream
from mcs.runtime.informers.nodes import NodeInformer
from mcs.runtime.informers.pods import PodInformer
from tests.cloud_controllers import aws, azure, gce, monitor
from tests.support.members import KEYS, Log, Member, SlowLog, settled
from tools.polling import eventually

NODE = format_virtual_node_name("c2")
ROOM = {"cpu": 4000, "memory": 1 << 30, "pods": 110}


class Source(Member):
    def __init__(self, log=None, cluster=None, connection=None, endpoint_of=None):
        super().__init__(log or Log(), "c1", cluster, connection)
        self.nodes = NodeInformer(self.cluster, KEYS, self.clock)
        self.pods = PodInformer(
            self.cluster, KEYS, self.clock, home="c1", virtual_nodes=self.nodes.virtual.keys()
        )
        self.nodes.add_virtual_node_handler(lambda _before, _after: self.pods.recompute_pod_roles())
        context = self.context(nodes=self.nodes)
        self.virtual = VirtualNodeController(context, self.targets, endpoint_of=endpoint_of)

    @contextlib.asynccontextmanager
    async def acting(self):
        async with self.running(self.nodes, self.virtual):
            await eventually(self.virtual.ready.is_set)
            yield self

    def join(self, name="c2", **summary):
        epoch = self.log.join(name, ClusterJoined(id="i", uid=f"uid-{name}"))
        self.beat(epoch, name, **summary)
        return epoch

    def beat(self, epoch, name="c2", **summary):
        summary = {"allocatable": ROOM, "kubernetes": "v1.36.3"} | summary
        self.log.observe(name, "cluster", ClusterHeartbeat(**summary), epoch=epoch)

    async def ready(self, name=NODE):
        node = await self.node(name)
        conditions = (node.status.conditions or ()) if node else ()
        return next((item.status for item in conditions if item.type == "Ready"), None)

    def becomes(self, status, name=NODE):
        async def shown():
            return await self.ready(name) == status

        return eventually(shown)

    def is_gone(self, name=NODE):
        async def gone():
            return await self.node(name) is None

        return eventually(gone)

    async def delete_proxy(self, proxy):
        """Remove the finalizer of a proxy, and delete it."""
        patch = {"metadata": {"finalizers": None}}
        await self.cluster.patch(PODS, proxy, patch, namespace="default")
        await self.cluster.delete(PODS, proxy, namespace="default", grace_s=0)

    async def lease(self, name=NODE):
        listed = await self.cluster.list(LEASES, namespace=LEASE_NAMESPACE)
        found = [item for item in listed.items if item.metadata.name == name]
        return found[0] if found else None


async def test_each_target_has_a_virtual_node_and_a_node_lease():
    async with Source().acting() as source:
        source.join("c2")
        source.join("c1")
        await source.becomes("True")
        await source.becomes("True", format_virtual_node_name("c1"))

        node = await source.node(NODE)
        assert node.spec.taints[0].key == "virtual-kubelet.io/provider"
        lease = await source.lease()
        assert lease.metadata.owner_references[0].uid == node.metadata.uid


async def test_on_openshift_no_virtual_node_has_the_label_that_the_etcd_operator_selects():
    master = "node-role.kubernetes.io/master"
    async with Source().acting() as earlier:
        earlier.join("c2")
        await earlier.becomes("True")
        assert master in (await earlier.node(NODE)).metadata.labels
    patch = {"metadata": {"annotations": {OPENSHIFT_UID_RANGE: "1000020000/10000"}}}
    await earlier.cluster.patch(NAMESPACES, "kube-system", patch)
    requests = []
    earlier.cluster.validators.append(requests.append)

    async with Source(earlier.log, earlier.cluster).acting() as source:
        source.join("c3")
        await source.becomes("True", "mcs-c3")

    written = [request.body["metadata"] for request in requests if request.kind is NODES]
    assert {metadata["name"] for metadata in written} == {NODE, "mcs-c3"}
    assert not any(master in metadata["labels"] for metadata in written)


@pytest.mark.parametrize("version", ["v1.34.1+k3s1", "v1.34.1+rke2r1"])
async def test_on_k3s_a_virtual_node_has_no_address_that_the_tunnel_server_captures(
    monkeypatch, version
):
    async def endpoint_of(_node):
        return KubeletAddress("10.42.0.9", 10250)

    def addresses():
        return earlier.cluster.objects(NODES)[0]["status"]["addresses"]

    async with Source(endpoint_of=endpoint_of).acting() as earlier:
        earlier.join("c2")
        await earlier.becomes("True")
    assert addresses() == [{"type": "InternalIP", "address": "10.42.0.9"}]
    monkeypatch.setattr("mcs.testing.api_server.cluster.VERSION", version)

    async with Source(earlier.log, earlier.cluster, endpoint_of=endpoint_of).acting():
        await eventually(lambda: addresses() == [{"type": "Hostname", "address": "10.42.0.9"}])


@pytest.mark.parametrize("is_forbidden", [False, True])
async def test_on_aks_a_virtual_node_is_marked_as_unmanaged_if_the_cluster_allows_it(is_forbidden):
    source, label = Source(), "kubernetes.azure.com/managed"
    patch = {"metadata": {"labels": {"kubernetes.azure.com/managedby": "aks"}}}
    await source.cluster.patch(NAMESPACES, "kube-system", patch)

    def validate(request):
        if is_forbidden and label in str(request.body):
            raise Forbidden("this label is reserved for AKS")

    source.cluster.validators.append(validate)
    async with source.acting():
        source.join("c2")
        await source.becomes("True")

        labels = (await source.node(NODE)).metadata.labels
    assert labels.get(label) == (None if is_forbidden else "false")


async def test_debug_messages_name_the_node_and_its_target(caplog):
    caplog.set_level("DEBUG", "mcs")
    async with Source().acting() as source:
        source.join("c2")
        await source.becomes("True")

    assert f"created node {NODE} for target c2" in caplog.messages


async def test_leases_of_virtual_nodes_are_renewed_during_a_nats_outage():
    async with Source().acting() as source:
        source.join()
        await source.becomes("True")
        source.connection.cut()
        before = (await source.lease()).spec.renew_time

        async def renewed():
            return (await source.lease()).spec.renew_time > before

        await eventually(renewed)
        assert await source.ready() == "True"


async def test_a_virtual_node_becomes_not_ready_only_when_the_scheduler_declares_its_target_lost():
    async with Source().acting() as source:
        source.join()
        await source.becomes("True")
        source.log.decide(ClusterLost(cluster="c2"))
        await source.becomes("False")
        source.log.decide(ClusterRecovered(cluster="c2"))
        await source.becomes("True")


async def test_no_virtual_node_is_changed_until_the_agent_has_read_the_whole_log():
    log = Log()
    slow = SlowLog(log.broker.connect(), Stream.DECISIONS, "mcs.dec._._")
    source = Source(log, connection=slow)
    source.join()
    log.decide(ClusterLost(cluster="c2"))
    async with source.running(source.nodes, source.virtual):
        await eventually(source.pods.synced.is_set)
        await settled()
        assert await source.node(NODE) is None

        slow.gate.set()
        await source.becomes("False")


async def test_the_clusters_own_virtual_node_never_becomes_not_ready():
    async with Source().acting() as source:
        source.join("c1")
        source.log.decide(ClusterLost(cluster="c1"))
        await eventually(lambda: source.cluster_status.lost)
        await source.becomes("True", format_virtual_node_name("c1"))
        await settled()

        assert await source.ready(format_virtual_node_name("c1")) == "True"


async def test_a_deleted_virtual_node_is_recreated_at_once():
    async with Source().acting() as source:
        source.join()
        await source.becomes("True")
        before = await source.node(NODE)
        await source.cluster.delete(NODES, NODE)

        async def again():
            node = await source.node(NODE)
            return node and node.metadata.uid != before.metadata.uid

        await eventually(again)
        await source.becomes("True")


async def test_the_deleted_virtual_node_of_a_lost_cluster_is_recreated_as_not_ready():
    async with Source().acting() as source:
        source.join()
        source.log.decide(ClusterLost(cluster="c2"))
        await source.becomes("False")
        before = (await source.node(NODE)).metadata.uid

        await source.cluster.delete(NODES, NODE)

        async def again():
            node = await source.node(NODE)
            return node is not None and node.metadata.uid != before

        await eventually(again)
        await source.becomes("False")


@pytest.mark.parametrize("cloud", [gce, aws, azure], ids=lambda each: each.__name__)
async def test_cloud_controllers_do_not_delete_a_lost_clusters_virtual_node(cloud):
    async with Source().acting() as source:
        source.join()
        source.log.decide(ClusterLost(cluster="c2"))
        await source.becomes("False")
        before = await source.node(NODE)

        await monitor(source.cluster, cloud)
        await settled()

        assert (await source.node(NODE)).metadata.uid == before.metadata.uid


async def test_a_virtual_node_reports_the_kubernetes_version_of_the_source():
    """`kubeadm upgrade` refuses to go on if a node's kubelet is too old."""
    async with Source().acting() as source:
        source.join(kubernetes="v1.30.0")
        await source.becomes("True")

        shown = (await source.node(NODE)).status.node_info.kubelet_version
        assert shown == await source.cluster.version()


async def test_a_cordoned_virtual_node_stays_cordoned():
    async with Source().acting() as source:
        source.join()
        await source.becomes("True")
        await source.cluster.patch(NODES, NODE, {"spec": {"unschedulable": True}})
        source.log.decide(ClusterLost(cluster="c2"))

        await source.becomes("False")
        assert (await source.node(NODE)).spec.unschedulable


async def test_a_heartbeat_of_a_target_causes_no_api_request_in_the_source(monkeypatch):
    monkeypatch.setattr(controller, "RENEW_S", 60.0)
    async with Source().acting() as source:
        epoch = source.join()
        await source.becomes("True")
        await settled()
        before = source.cluster.requests
        source.beat(epoch, allocatable=ROOM | {"cpu": 5000})
        await settled()

        assert source.cluster.requests == before


async def test_the_virtual_node_of_a_removed_cluster_is_deleted_once_its_last_proxy_is_gone():
    async with Source().acting() as source:
        epoch = source.join()
        await source.becomes("True")
        await source.create_proxy("a")
        await source.bind("a", NODE)
        await eventually(lambda: source.pods.proxies)
        source.log.decide(ClusterRemoved(cluster="c2"), based_on=epoch + 1)
        await source.becomes("False")
        assert await source.node(NODE)

        await source.delete_proxy("a")
        await source.is_gone()


async def test_a_removed_clusters_virtual_node_is_kept_while_a_proxy_is_being_bound_to_it_i7(
    monkeypatch,
):
    monkeypatch.setattr(controller, "DELETION_DELAY_S", 2.0)
    async with Source().acting() as source:
        epoch = source.join()
        await source.becomes("True")
        await source.create_proxy("a")
        source.log.decide(ClusterRemoved(cluster="c2"), based_on=epoch + 1)
        await settled()
        await source.bind("a", NODE)  # requested before the source knew of the removal

        await source.becomes("False")
        await settled()
        assert await source.node(NODE)


async def test_a_deleted_virtual_node_is_recreated_if_a_proxy_is_bound_to_it_afterwards_i7():
    """Without the node, the pod garbage collector would delete the proxy."""
    async with Source().acting() as source:
        epoch = source.join()
        await source.becomes("True")
        await source.create_proxy("a")
        source.log.decide(ClusterRemoved(cluster="c2"), based_on=epoch + 1)
        await source.is_gone()

        await source.bind("a", NODE)

        await source.becomes("False")
        assert await source.lease()
        await source.delete_proxy("a")
        await source.is_gone()


async def test_a_removed_cluster_that_rejoins_immediately_keeps_its_virtual_node(monkeypatch):
    monkeypatch.setattr(controller, "DELETION_DELAY_S", 60.0)
    async with Source().acting() as source:
        epoch = source.join()
        await source.becomes("True")
        before = await source.node(NODE)
        source.log.decide(ClusterRemoved(cluster="c2"), based_on=epoch + 1)
        await settled()
        source.join()
        await settled()

        await source.becomes("True")
        assert (await source.node(NODE)).metadata.uid == before.metadata.uid


async def test_a_removed_cluster_that_rejoins_later_gets_a_new_virtual_node():
    async with Source().acting() as source:
        epoch = source.join()
        await source.becomes("True")
        source.log.decide(ClusterRemoved(cluster="c2"), based_on=epoch + 1)
        await source.is_gone()
        source.join()

        await source.becomes("True")


async def test_a_real_node_with_the_name_of_a_virtual_node_is_not_modified():
    source = Source()
    await source.cluster.create(NODES, {"metadata": {"name": NODE}})
    async with source.acting():
        source.join()
        await settled()

        assert await source.ready() is None
        assert await source.lease() is None


async def test_the_virtual_node_of_an_unknown_cluster_is_not_deleted():
    source = Source()
    async with source.acting():
        source.join()
        await source.becomes("True")
    again = Source(Log(), source.cluster)
    async with again.acting():
        await settled()

        assert await again.ready() == "True"


async def test_declared_node_features_are_written_only_once_even_if_the_api_server_drops_them():
    async def endpoint_of(_node):
        return KubeletAddress("10.0.0.1", 10250)

    source, patches = Source(endpoint_of=endpoint_of), []

    keep = source.cluster.patch

    async def patch(kind, name, patch, **options):
        if options.get("subresource") == "status":
            patches.append(patch["status"].pop("declaredFeatures", None))
        return await keep(kind, name, patch, **options)

    source.cluster.patch = patch
    async with source.acting():
        epoch = source.join("c2")
        await source.becomes("True")
        for _ in range(5):
            source.beat(epoch)
            await settled()

    assert ["ExtendWebSocketsToKubelet" in each for each in patches if each] == [True]


async def test_a_virtual_node_shows_the_size_for_resizes_only_after_an_operator_opts_in():
    source = Source()

    async def version():
        return "v1.36.3"

    source.cluster.version = version
    async with source.acting():
        source.join("c2", largest_node={"cpu": 4000})
        await source.becomes("True")
        assert (await source.node(NODE)).status.allocatable == {"pods": "0"}

        patch = {"metadata": {"annotations": {KEYS.allow_resize_annotation: "true"}}}
        await source.cluster.patch(NODES, NODE, patch)

        await eventually(
            lambda: source.node(NODE), accept=lambda node: "cpu" in node.status.allocatable
        )
