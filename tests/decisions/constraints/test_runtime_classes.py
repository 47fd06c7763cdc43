"""The RuntimeClass of each cluster determines on which of that cluster's nodes a pod fits."""

import pytest

from mcs.events.constraints import Constraints, Dependency, Taint, Toleration, TopologyRule
from mcs.events.decisions import Insufficient, PodDeferred, PodPlaced
from mcs.events.groups import Group
from mcs.events.node_pools import NodePoolObserved
from tests.log_builder import World, excluded, node, pod, proxy
from tests.support.observed_objects import SANDBOX, runtime_class
from tests.support.priorities import POLICY, classes

POOL = {"labels": {"pool": "sandbox"}, "taints": (Taint(key="sandbox", effect="NoSchedule"),)}
IN_POOL = {
    "selector": {"pool": "sandbox"},
    "tolerations": (Toleration(key="sandbox", operator="Exists"),),
}


def federation(*clusters):
    """Return a source without nodes, and the targets c2, c3 and so on."""
    world = World(POLICY)
    world.join("c1", roles=("source",))
    for number, observations in enumerate(clusters, 2):
        world.join(f"c{number}", *observations, *classes())
    return world


def sandboxed(uid="u", *needs, **fields):
    return proxy(uid, dependencies=(SANDBOX, *needs), **fields)


def decide(world, *proxies):
    """Return the cluster, node and CPU of each placed pod, or the verdicts of a deferred pod."""
    world.proxies("c1", *proxies)
    return [
        (event.target, event.node, event.requests["cpu"])
        if isinstance(event, PodPlaced)
        else {name: why for name, why in event.reasons.items() if name != "c1"}
        for event in world.cycle()
        if isinstance(event, PodPlaced | PodDeferred)
    ]


def test_a_pod_goes_to_the_tainted_pool_of_the_targets_class_and_not_to_a_larger_node():
    world = federation(
        [node("large", cpu=64_000), node("sandbox", **POOL), runtime_class(**IN_POOL)]
    )

    assert decide(world, sandboxed()) == [("c2", "sandbox", 200)]


def test_a_cluster_whose_sandbox_pool_is_full_is_not_chosen_for_its_other_nodes():
    full = [node("large", cpu=64_000), node("sandbox", **POOL), pod("p", "sandbox", 1000)]
    world = federation([*full, runtime_class(**IN_POOL)], [node("any"), runtime_class()])

    assert decide(world, sandboxed(cpu=1000), sandboxed("v", cpu=1000)) == [
        ("c3", "any", 1000),
        {"c2": Insufficient(resource="cpu"), "c3": Insufficient(resource="cpu")},
    ]


def test_the_tolerations_of_one_clusters_class_do_not_apply_in_another_cluster():
    world = federation([runtime_class(**IN_POOL)], [node(**POOL), runtime_class()])

    [verdicts] = decide(world, sandboxed())

    assert verdicts["c3"] == excluded("untolerated-taint", "sandbox")


def test_a_pod_whose_selector_contradicts_the_class_fits_nowhere_in_that_cluster():
    nodes = node("a", labels={"pool": "other"}), node("b", **POOL)
    world = federation([*nodes, runtime_class(**IN_POOL)])

    [verdicts] = decide(world, sandboxed(constraints=Constraints(selector={"pool": "other"})))

    assert list(verdicts) == ["c2"]


def test_the_overhead_of_the_target_replaces_that_of_the_source():
    world = federation(
        [node(cpu=1200), runtime_class(overhead={"cpu": 500})],
        [node(cpu=1000), runtime_class(overhead={"cpu": 100})],
    )
    heavy_in_source = sandboxed(cpu=900 + 250, constraints=Constraints(overhead={"cpu": 250}))

    assert decide(world, heavy_in_source) == [("c3", "n1", 1000)]


def test_a_waiting_pod_is_placed_when_the_class_changes():
    world = federation([node(**POOL), runtime_class()])
    decide(world, sandboxed())

    world.capacity("c2", runtime_class(**IN_POOL))

    assert [event.node for event in world.cycle() if isinstance(event, PodPlaced)] == ["n1"]


def test_a_pod_preempts_on_the_nodes_of_its_class_and_makes_room_for_the_overhead():
    low = pod("a", "n1", 500), pod("b", "n1", 500)
    world = federation([node(**POOL), *low, runtime_class(**IN_POOL, overhead={"cpu": 100})])
    world.proxies("c1", sandboxed("u", Dependency(kind="PriorityClass", name="urgent"), cpu=500))

    assert [e.victims for e in world.cycle() if isinstance(e, PodPlaced)] == [("a", "b")]


def test_the_node_pool_of_the_class_scales_up():
    pool = NodePoolObserved(name="sandbox", nodes=0, limit=1, allocatable={"cpu": 1000}, **POOL)
    world = federation([node("ordinary"), pool, runtime_class(**IN_POOL)])

    [(target, new_node, _)] = decide(world, sandboxed())

    assert target == "c2"
    assert "sandbox" in new_node


@pytest.mark.parametrize("overhead", [100, 200])
def test_a_gang_reserves_the_overhead_of_its_target(overhead):
    nodes = node("a", **POOL), node("b", **POOL)
    world = federation([*nodes, runtime_class(**IN_POOL, overhead={"cpu": overhead})])
    members = [sandboxed(uid, cpu=400, group=Group(name="g", size=3)) for uid in "uvw"]

    placed = [each for each in decide(world, *members) if isinstance(each, tuple)]

    assert placed == ([("c2", name, 500) for name in "aba"] if overhead == 100 else [])


def test_the_members_of_a_gang_do_not_share_a_node_that_their_overhead_fills():
    nodes = node("a", cpu=1100), node("b", cpu=600)
    world = federation([*nodes, runtime_class(overhead={"cpu": 500})])
    members = [sandboxed(uid, cpu=100, group=Group(name="g", size=2)) for uid in "uv"]

    assert decide(world, *members) == [("c2", "a", 600), ("c2", "b", 600)]


def test_pods_spread_over_the_regions_of_their_sandbox_nodes():
    def sandbox_node(region, cpu):
        labels = {**POOL["labels"], "region": region}
        return [node(cpu=cpu, labels=labels, taints=POOL["taints"]), runtime_class(**IN_POOL)]

    world = federation(sandbox_node("east", 64_000), sandbox_node("west", 1000))
    spread = Constraints(topology=(TopologyRule(kind="spread", key="region", selector="web"),))

    placed = decide(world, *(sandboxed(uid, constraints=spread) for uid in "uv"))

    assert [target for target, *_ in placed] == ["c2", "c3"]
