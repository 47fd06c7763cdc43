"""Tests of the web UI's view model: node usage, waiting pods and allocations."""

from mcs.events.observations import Phase
from mcs.quantities import CPU
from mcs.query.status import web_view as module
from mcs.query.status.model import count_deferred_pods
from mcs.query.status.web_view import build_web_view
from tests.log_builder import World, delegate, node, pod, proxy


def world_with(*proxies):
    world = World()
    world.join("c1", node("n1"), node("n2"), pod("dns", "n1", 260))
    world.proxies("c1", *proxies)
    world.cycle()
    return world


def test_node_usage_is_split_by_source_cluster():
    world = world_with(proxy("u1", user="ann"))
    world.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING, started=True))

    seen = build_web_view(world.state, world.state.now_ns)
    (cluster,) = seen.clusters
    assert (cluster.name, cluster.states, cluster.nodes, cluster.pods) == (
        "c1",
        ("ok",),
        2,
        {"c1": 1},
    )
    assert [(each.node, each.whole, each.others, each.used) for each in cluster.cells] == [
        ("n1", 1000, 260, {"c1": 200}),
        ("n2", 1000, 0, {}),
    ]
    (held,) = seen.held
    assert (held.source, held.namespace, held.user, held.target, held.pods, held.cpu) == (
        *("c1", "default", "ann", "c1"),
        *(1, 200),
    )


def test_waiting_pods_are_grouped_by_reason_largest_group_first():
    large = [proxy(f"u{number}", requests={CPU: 5000}) for number in range(3)]
    world = world_with(proxy("gated", gates=("g",)), *large)

    seen = build_web_view(world.state, world.state.now_ns)
    assert [(each.reason, each.count) for each in seen.waiting] == [
        ("not enough cpu on any one node, even if the node were empty", 3),
        ("blocked by scheduling gate g", 1),
    ]
    assert seen.waiting[1].pods[0].name == "pod-gated"
    assert count_deferred_pods(world.state) == 3


def test_a_placed_pod_is_listed_as_starting_until_it_runs():
    world = world_with(proxy("u1"))
    seen = build_web_view(world.state, world.state.now_ns)
    assert [(each.pod.name, each.target) for each in seen.moving] == [("pod-u1", "c1")]

    world.delegates("c1", "c1", delegate("u1.1", node="n1", phase=Phase.RUNNING, started=True))
    assert build_web_view(world.state, world.state.now_ns).moving == ()


def test_the_web_ui_groups_nodes_if_there_are_too_many_to_draw_separately(monkeypatch):
    monkeypatch.setattr(module, "MAX_NODE_CELLS", 2)
    world = World()
    world.join("c1", *(node(f"n{number}") for number in range(5)))

    (cluster,) = build_web_view(world.state, 0).clusters
    assert [(each.node, each.nodes, each.whole) for each in cluster.cells] == [
        ("n0", 3, 3000),
        ("n3", 2, 2000),
    ]
