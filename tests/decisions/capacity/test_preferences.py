"""A preferred node affinity counts only for the nodes on which the pod fits."""

import pytest

from mcs.events.constraints import Constraints, NodeSelectorTerm, Preference, Requirement
from mcs.events.decisions import PodPlaced, Policy
from mcs.events.groups import Group
from mcs.events.observations import PodGone
from mcs.text.cluster_verdicts import explain_verdicts_in_queue_order
from tests.log_builder import World, node, pod, proxy
from tests.support.cycles import activate_schema

GPU = "nvidia.com/gpu"


def build_world(score="auto", **models_by_cluster):
    """Return a log in which each node has one GPU, and is named after its model."""
    world = World(Policy(score=score))
    for cluster, models in models_by_cluster.items():
        nodes = (node(each, more={GPU: 1}, labels={"model": each}) for each in models.split())
        world.join(cluster, *nodes)
    return world


def create(world, uids="u", *, group=None, cpu=200, **weights):
    preferred = tuple(
        Preference(
            weight=weight,
            term=NodeSelectorTerm(
                labels=(Requirement(key="model", operator="In", values=(name,)),)
            ),
        )
        for name, weight in weights.items()
    )
    fields = {"requests": {"cpu": cpu, GPU: 1}, "constraints": Constraints(preferred=preferred)}
    world.proxies("a", *(proxy(uid, group=group, **fields) for uid in uids))


def place(world):
    return [f"{each.target}/{each.node}" for each in world.cycle() if isinstance(each, PodPlaced)]


@pytest.mark.parametrize("score", ["auto", "most-replicas", "binpack"])
def test_a_full_preferred_node_attracts_no_pod_until_it_is_free_again(score):
    world = build_world(score, a="a100 t4 h100", b="h100")
    world.capacity("a", pod("busy", "h100", 1000))
    create(world, h100=100)
    assert place(world) == ["b/h100"]

    world.capacity("a", PodGone(uid="busy"))
    create(world, "v", h100=100)
    assert place(world) == ["a/h100"]


def test_a_burst_fills_the_preferred_nodes_of_all_clusters_before_it_uses_other_nodes():
    world = build_world(a="a100 h100", b="a100 h100")
    create(world, "uvw", h100=100)

    assert place(world) == ["a/h100", "b/h100", "a/a100"]


def test_the_weights_of_terms_that_match_different_nodes_do_not_add_up():
    world = build_world(a="a100 t4", b="h100")
    create(world, h100=100, a100=70, t4=60)

    assert place(world) == ["b/h100"]


def test_a_gang_books_the_preferred_nodes_that_are_free():
    world = build_world(a="a100 t4 h100", b="a10 a100 h100")
    world.capacity("a", pod("busy", "h100", 1000))
    create(world, "uv", group=Group(name="train", size=2), h100=100)

    assert place(world) == ["b/h100", "b/a10"]


def test_members_that_need_separate_nodes_book_the_preferred_nodes_first():
    world = build_world(a="a10 a100 h100 h200")
    create(world, "uv", group=Group(name="train", size=2, conflict="port"), h100=50, h200=100)

    assert place(world) == ["a/h200", "a/h100"]


def test_a_gang_that_fits_only_if_a_large_member_avoids_the_preferred_node_is_placed():
    world = build_world(a="a100")
    world.capacity("a", node("h100", cpu=2000, more={GPU: 4}, labels={"model": "h100"}))
    for uids, cpu in ("uv", 1000), ("wx", 100):
        create(world, uids, cpu=cpu, group=Group(name="train", size=4), h100=100)

    assert sorted(place(world)) == ["a/a100", "a/h100", "a/h100", "a/h100"]


def test_the_explanation_shows_no_weight_for_a_cluster_whose_preferred_nodes_are_full():
    world = build_world(a="a100 h100", b="a100 h100")
    world.capacity("a", pod("busy", "h100", 1000))
    create(world, h100=100)

    rows = explain_verdicts_in_queue_order(world.state, "u")

    assert [row.cluster for row in rows if "weight 100" in str(row.words)] == ["b"]
    assert [row.cluster for row in rows if row.chosen] == ["b"]


def test_schema_18_counts_full_nodes_so_that_its_decisions_can_be_recomputed():
    world = build_world(a="a100 h100", b="h100")
    activate_schema(world, 18)
    world.capacity("a", pod("busy", "h100", 1000))
    create(world, h100=100)

    assert place(world) == ["a/a100"]
