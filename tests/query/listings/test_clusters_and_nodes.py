"""The capacity that the lists of clusters and nodes show."""

import pytest

from mcs.events.observations import OperatorAction, Phase
from mcs.query.listings.clusters import list_clusters, sum_resources
from mcs.query.listings.nodes import NodeFilter, list_nodes
from tests.log_builder import GIB, World, delegate, node, pod, proxy

GPU = "nvidia.com/gpu"


@pytest.fixture
def world():
    world = World()
    labels = {"env": "prod", "kubernetes.io/os": "linux"}
    world.join("c1", node("small"))
    world.join(
        "c2",
        node("g1", cpu=8000, more={GPU: 4, "vpc.amazonaws.com/efa": 1}, labels=labels),
        node("g2", cpu=8000, more={GPU: 4}, labels={**labels, "zone": "b"}, cordoned=True),
        pod("other", "g1", 500),
    )
    requests = {"cpu": 1000, GPU: 3}
    world.proxies("c1", proxy("u1", requests=requests), proxy("u2", requests=requests))
    world.cycle()
    running = delegate("u1.1", node="g1", phase=Phase.RUNNING, requests=requests)
    world.delegates("c2", "c1", running)
    return world


def test_a_node_shows_its_accelerators_and_the_pods_that_mcs_does_not_manage(world):
    busy, cordoned = list_nodes(world.state, NodeFilter(resource=GPU))

    assert busy.allocatable == {"cpu": 8000, "memory": 16 * GIB, GPU: 4}
    assert busy.free == {"cpu": 6500, "memory": 16 * GIB, GPU: 1}
    assert (busy.pods, busy.other_pods) == (1, 1)
    assert busy.other_requests == {"cpu": 500, "memory": 0, GPU: 0}
    assert (cordoned.status, cordoned.free[GPU]) == ("SchedulingDisabled", 0)


def test_a_cluster_shows_the_sums_and_the_common_labels_of_its_nodes(world):
    row = list_clusters(world.state)[1]

    assert (row.allocatable[GPU], row.used[GPU], row.free[GPU], row.pods) == (8, 3, 1, 1)
    assert row.labels == {"env": "prod"}


def test_a_changed_node_changes_the_resources_and_the_labels_of_its_cluster(world):
    list_clusters(world.state)

    world.capacity("c1", node("small", more={"google.com/tpu": 4}, labels={"env": "dev"}))

    row = list_clusters(world.state)[0]
    assert (row.free["google.com/tpu"], row.labels) == (4, {"env": "dev"})


def test_the_scarcest_resource_comes_first(world):
    summaries = sum_resources(world.state)

    assert [each.name for each in summaries] == [GPU, "cpu", "memory"]
    assert (summaries[0].allocatable, summaries[0].free, summaries[0].pending) == (8, 1, 3)


def test_a_lost_cluster_has_no_ready_nodes_and_no_free_capacity(world):
    for _ in range(60):
        world.tick()
        world.heartbeat("c1")
    world.cycle()

    row = list_clusters(world.state)[1]
    nodes = list_nodes(world.state, NodeFilter(cluster="c2"))
    assert (row.status, row.nodes, row.ready_nodes, set(row.free.values())) == ("Lost", 2, 0, {0})
    assert {(each.status, each.free[GPU]) for each in nodes} == {("Unknown", 0)}
    assert {each.name: each.allocatable for each in sum_resources(world.state)}["cpu"] == 1000


def test_a_cordoned_cluster_has_no_free_capacity(world):
    world.command(id="1", verb=OperatorAction.CORDON, cluster="c2")

    row = list_clusters(world.state)[1]
    assert (row.status, row.ready_nodes, row.free[GPU]) == ("Cordoned", 2, 0)
