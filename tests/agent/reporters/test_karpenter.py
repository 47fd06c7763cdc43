"""Tests for publishing autoscaling node pools and the nodes that they add."""

from mcs.agent.reporters.karpenter import POLL_S, POLL_WHEN_ABSENT_S, KarpenterReader
from mcs.errors import NotFound, Unreachable
from mcs.events.node_pools import NodePoolGone, NodePoolObserved
from mcs.events.observations import DelegateObserved, NodeObserved, PodObserved
from mcs.kubernetes.kinds import NODES, PODS
from mcs.kubernetes.nodes.karpenter_pools import INITIALIZED_LABEL, KARPENTER_POOLS
from mcs.kubernetes.nodes.node_pools import KARPENTER_POOL_LABEL, parse_node_pool_option
from mcs.ports import Stream
from tests.support.clocks import turns
from tests.support.members import running
from tests.support.observer_target import TO_C1, Target

A100 = parse_node_pool_option("a100=4cpu,max=2")
UNSCHEDULABLE = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}


def pools(target):
    return target.published("capacity", NodePoolObserved, NodePoolGone)


async def bind(target, pod, node):
    binding = {"metadata": {"name": pod}, "target": {"kind": "Node", "name": node}}
    named = {"namespace": "default", "name": pod, "subresource": "binding"}
    await target.cluster.create(PODS, binding, **named)


async def test_a_configured_node_pool_is_published_even_before_it_has_a_node():
    target = Target(pools=[A100])
    async with target.running():
        await target.node("n1", agentpool="a100")
        await target.settled()

    assert [(each.name, each.nodes, each.limit) for each in pools(target)] == [
        ("a100", 0, 2),
        ("a100", 1, 2),
    ]
    assert pools(target)[0].allocatable == {"cpu": 4000}
    assert target.observer.capacity.get_scale_up_capacity() == {"cpu": 4000}


async def test_nodes_and_node_pools_get_the_labels_of_their_cluster():
    target = Target(
        pools=[parse_node_pool_option("a100=4cpu,max=2,disk=ssd")], labels={"price": "3"}
    )
    async with target.running():
        await target.node("n1", agentpool="a100", price="own")
        await target.settled()

    assert pools(target)[0].labels == {"disk": "ssd", "price": "3"}
    (node,) = target.published("capacity", NodeObserved)
    assert node.labels == {"agentpool": "a100", "price": "own"}


async def test_a_new_node_is_published_only_after_the_bindings_of_the_pods_that_waited_for_it():
    target = Target()
    async with target.running():
        await target.pod("theirs")
        await target.delegate("ours", "u1")
        for name in ("theirs", "ours"):
            await target.status(name, conditions=[UNSCHEDULABLE])
        await target.node("new")
        await target.settled()
        assert not target.published("capacity", NodeObserved)
        await bind(target, "theirs", "new")
        await bind(target, "ours", "new")
        await target.settled()

    (used, node) = target.published("capacity", PodObserved, NodeObserved)
    assert (used.name, node.name) == ("theirs", "new")
    assert target.published(TO_C1, DelegateObserved)[-1].node == "new"
    stored = [each.data for each in target.log.broker.streams[Stream.OBSERVATIONS].messages]
    bound = [n for n, data in enumerate(stored) if b"delegate.observed" in data][-1]
    assert bound < next(n for n, data in enumerate(stored) if b'"node.observed' in data)


async def test_a_new_node_is_published_at_once_if_the_pending_pods_select_other_nodes():
    target = Target()
    async with target.running():
        await target.pod("theirs", nodeSelector={"disk": "none"})
        await target.delegate("ours", "u1", nodeSelector={"disk": "none"})
        for name in ("theirs", "ours"):
            await target.status(name, conditions=[UNSCHEDULABLE])
        await target.node("new")
        await target.settled()

    assert [each.name for each in target.published("capacity", NodeObserved)] == ["new"]


class Karpenter:
    """Karpenter's objects in a target."""

    def __init__(self, target):
        self.target = target
        self.reader = KarpenterReader(target)

    async def pool(self, **limits):
        manifest = {"metadata": {"name": "burst"}, "spec": {"limits": limits}}
        await self.target.cluster.create(KARPENTER_POOLS, manifest)


async def test_karpenter_node_pools_are_polled_periodically():
    target = Target()
    karpenter = Karpenter(target)
    async with target.running(), running(karpenter.reader):
        await karpenter.pool(cpu="16")
        await target.clock.advance(POLL_S)
        await target.settled()
        assert [each.allocatable["cpu"] for each in pools(target)] == [16_000]
        await target.cluster.delete(KARPENTER_POOLS, "burst")
        await target.clock.advance(POLL_S)
        await target.settled()

    assert pools(target)[-1] == NodePoolGone(name="burst")


async def test_a_machine_counts_against_its_pool_once_its_pod_has_left_the_remaining_capacity():
    target = Target()
    launched = {"resources": {"cpu": "1", "nodes": "1"}}
    manifest = {"metadata": {"name": "burst"}, "spec": {"limits": {"cpu": "2"}}, "status": launched}
    await target.cluster.create(KARPENTER_POOLS, manifest)

    async def remaining_cpu():
        await target.settled()
        return next(each for each in pools(target)[::-1] if each.name == "burst").allocatable["cpu"]

    async with target.running(), running(KarpenterReader(target)):
        await target.delegate("ours", "u1")
        await target.status("ours", conditions=[UNSCHEDULABLE])
        assert await remaining_cpu() == 2000, "the machine boots"
        await target.node("new", **{KARPENTER_POOL_LABEL: "burst", INITIALIZED_LABEL: "true"})
        assert await remaining_cpu() == 2000, "the pod is not bound yet"
        await bind(target, "ours", "new")
        assert await remaining_cpu() == 1000
        await target.cluster.delete(NODES, "new")
        assert await remaining_cpu() == 2000


async def test_a_pool_that_takes_any_selector_stays_in_the_region_of_the_clusters_nodes():
    region = {"topology.kubernetes.io/region": "eu-west-1"}
    target = Target(pools=[parse_node_pool_option("auto=any")])
    async with target.running():
        await target.node("n1", **region)
        await target.settled()

    assert [each.labels for each in pools(target) if each.name == "auto"] == [{}, region]


async def test_node_pools_are_polled_less_often_without_karpenter():
    target = Target()
    karpenter = Karpenter(target)
    answers = [NotFound("no such kind", code=404), Unreachable("no answer")]
    asked = []

    async def fail(request):
        if request.kind is KARPENTER_POOLS and answers:
            asked.append(target.clock.monotonic())
            raise answers.pop(0)

    target.cluster.before = fail
    async with target.running(), running(karpenter.reader):
        await target.clock.advance(POLL_WHEN_ABSENT_S + POLL_S)
        await turns()

    assert [later - asked[0] for later in asked] == [0, POLL_WHEN_ABSENT_S]
