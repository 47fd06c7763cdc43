"""The scheduler sends a pod only to the node pools that may add a node for that pod."""

import msgspec
import pytest

from mcs.events.constraints import Constraints, Dependency, Requirement
from mcs.events.groups import Group
from mcs.events.node_pools import LabelChoices
from mcs.events.observations import ObjectObserved
from mcs.kubernetes.nodes.node_pools import parse_node_pool_option
from mcs.projections.serialization import deserialize_state, serialize_state
from tests.decisions.capacity.autoscaled_clusters import (
    GPU,
    federation,
    gpus,
    placed,
    places,
    pool,
    refused,
)

ANY = parse_node_pool_option("auto=any")
A100 = f"a100=8x{GPU},96cpu,max=1"
OF_CLASS_SPARE = {"dependencies": (Dependency(kind="PriorityClass", name="spare"),)}


def spare(priority):
    return ObjectObserved(kind="PriorityClass", name="spare", value=str(priority))


def selecting(uid, selector):
    return gpus(uid, constraints=Constraints(selector=selector))


def in_zones(*zones):
    choices = LabelChoices(requirements=(Requirement(key="zone", operator="In", values=zones),))
    return pool(limit=0, choices=choices)


def test_pools_that_differ_only_in_their_label_choices_get_different_pods():
    world = federation(c2=[in_zones("a", "b")], c3=[in_zones("c", "d")])

    found = placed(world, *(selecting(zone, {"zone": zone}) for zone in "bce"))
    assert {uid: target for uid, (target, _) in found.items()} == {"b": "c2", "c": "c3"}
    world.capacity("c2", in_zones("a", "e"))
    assert places(world.cycle()) == {"e": ("c2", "+a100/1")}


@pytest.mark.parametrize(
    ("selector", "is_placed"),
    [
        ({"cloud.google.com/gke-accelerator": "nvidia-l4", "team": "red"}, True),
        ({"kubernetes.io/os": "windows"}, True),
        ({"price": "low"}, False),
        ({"kubernetes.io/hostname": "n7"}, False),
        ({"cluster.clusterset.k8s.io": "c9"}, False),
    ],
)
def test_a_pool_declared_with_any_takes_every_selector_that_a_new_node_can_satisfy(
    selector, is_placed
):
    world = federation(c2=[parse_node_pool_option("auto=any,price=high")])

    assert bool(placed(world, selecting("u1", selector))) == is_placed


def test_the_amounts_of_a_pool_declared_with_any_limit_the_waiting_pods():
    world = federation(c2=[parse_node_pool_option(f"auto=any,3x{GPU}")])

    assert placed(world, gpus("u1", 2), gpus("u2", 2)).keys() == {"u1"}


def test_a_snapshot_preserves_label_choices_and_priority_cutoffs():
    world = federation(c2=[ANY])
    again = deserialize_state(serialize_state(world.state))

    assert again.digest() == world.state.digest()
    assert again.inventory.prospects.nodes == world.state.inventory.prospects.nodes


@pytest.mark.parametrize(
    ("option", "priority", "is_placed"),
    [(A100, -11, False), (A100, -10, True), (f"{A100},min-priority=-100", -100, True)],
)
def test_a_declared_pool_does_not_scale_up_for_expendable_pods(option, priority, is_placed):
    world = federation(c2=[parse_node_pool_option(option), spare(priority)])

    assert bool(placed(world, gpus("u1", **OF_CLASS_SPARE))) == is_placed


def test_an_expendable_pod_leaves_the_last_node_of_a_pool_to_an_ordinary_pod():
    world = federation(c2=[parse_node_pool_option(A100), spare(-100)])
    placed(world, gpus("u1", 8, **OF_CLASS_SPARE))

    assert placed(world, gpus("u2", 8)) == {"u2": ("c2", "+a100/1")}


def test_a_pod_is_expendable_according_to_its_priority_in_each_cluster():
    a100 = parse_node_pool_option(A100)
    world = federation(c2=[a100, spare(-100)], c3=[a100, spare(0)])

    assert placed(world, gpus("u1", **OF_CLASS_SPARE)) == {"u1": ("c3", "+a100/1")}


def test_an_expendable_pod_can_use_a_karpenter_pool_next_to_a_declared_pool():
    karpenter = msgspec.structs.replace(ANY, name="burst", min_priority=None)
    world = federation(c2=[parse_node_pool_option(A100), karpenter, spare(-100)])

    assert placed(world, gpus("u1", **OF_CLASS_SPARE)) == {"u1": ("c2", "+burst/1")}


def test_a_declared_pool_does_not_scale_up_for_an_expendable_group():
    world = federation(c2=[parse_node_pool_option(A100), spare(-100)])
    group = Group(name="train", size=2)

    assert not placed(world, *(gpus(uid, group=group, **OF_CLASS_SPARE) for uid in ("u1", "u2")))


def test_a_pool_that_refused_one_pod_still_takes_others_if_mcs_only_guesses_what_it_offers():
    world = federation(c2=[ANY], c3=[pool()])
    assert refused(world)

    assert placed(world, gpus("u2", pinned_to="c2"))["u2"] == ("c2", "+auto/1")
