"""Each verdict is based on the right facts and reservations."""

import pytest

from mcs.events import subjects
from mcs.events.constraints import Constraints, Taint
from mcs.events.decisions import ClusterLost
from mcs.events.observations import (
    ClusterLeft,
    DelegateRejected,
    OperatorAction,
    ResyncStarted,
    VirtualNodeObserved,
)
from mcs.text.cluster_verdicts import explain_verdicts_in_queue_order
from mcs.text.styled_text import to_plain_text
from tests.log_builder import World, delegate, node, pod, proxy
from tests.support.call_counts import count_calls


def world_of_two(*proxies, **fields):
    world = World()
    world.join("c1", node("n1"))
    world.join("c2", node("n9", **fields))
    world.proxies("c1", *(proxies or (proxy("u1", pinned_to="c2"),)))
    return world


def verdict(world, cluster, uid="u1"):
    return next(
        row for row in explain_verdicts_in_queue_order(world.state, uid) if row.cluster == cluster
    )


def cordoned(world):
    world.command(id="1", verb=OperatorAction.CORDON, cluster="c2")


def lost(world):
    world._append((ClusterLost(cluster="c2"),))


def left(world):
    world.observe("c2", subjects.CLUSTER, ClusterLeft())


def virtual_cordoned(world):
    event = VirtualNodeObserved(target="c2", cordoned=True)
    world.capacity("c1", event)


def anew(world):
    world.join("c2")
    world.channels.pop(("c2", subjects.CAPACITY))
    world.state.membership.members["c2"].channels.pop(subjects.CAPACITY)
    world.observe("c2", subjects.CAPACITY, ResyncStarted())


def refused(world):
    world.cycle()
    event = DelegateRejected(placement="u1.1", namespace="default", name="d", reason="Forbidden")
    world.delegates("c2", "c1", event)


@pytest.mark.parametrize(
    ("happens", "fields", "text", "facts"),
    [
        (cordoned, {}, "cluster cordoned", [("cordon", "c2")]),
        (lost, {}, "cluster lost", [("lost", "c2")]),
        (left, {}, "agent stopped", [("left", "c2")]),
        (virtual_cordoned, {}, "virtual node cordoned", [("virtual", "c1", "c2")]),
        (anew, {}, "capacity not known yet", [("joined", "c2"), ("capacity", "c2")]),
        (refused, {}, "backing off (Forbidden), next attempt in 10s", [("charge", "u1.1")]),
        (None, {"ready": False}, "node not ready", [("proxy", "u1"), ("node", "c2", "n9")]),
        (None, {"cordoned": True}, "node cordoned", [("proxy", "u1"), ("node", "c2", "n9")]),
        (
            None,
            {"taints": (Taint(key="k", effect="NoSchedule"),)},
            "untolerated taint (k)",
            [("proxy", "u1"), ("node", "c2", "n9")],
        ),
    ],
)
def test_the_verdict_for_an_excluded_cluster_cites_the_event_that_excluded_the_cluster(
    happens, fields, text, facts
):
    world = world_of_two(**fields)
    if happens is not None:
        happens(world)

    row = verdict(world, "c2")

    assert to_plain_text(row.words).startswith(text)
    assert list(row.basis.facts) == facts
    assert row.basis.bookings == ()


def test_the_verdict_for_a_pinned_pod_cites_the_observation_of_its_proxy():
    world = world_of_two()

    assert verdict(world, "c1").basis.facts == (("proxy", "u1"),)


def test_the_verdict_for_a_pod_pinned_to_an_unknown_cluster_cites_the_proxy_and_the_missing_join():
    world = world_of_two(proxy("u1", pinned_to="c9"))

    assert verdict(world, "c9").basis.facts == (("proxy", "u1"), ("joined", "c9"))


def test_the_verdict_for_a_cluster_without_nodes_cites_the_resync_of_its_capacity():
    world = World()
    world.join("c1")
    world.proxies("c1", proxy("u1"))

    assert verdict(world, "c1").basis.facts == (("capacity", "c1"),)


def test_a_node_selector_verdict_cites_the_observations_of_the_pod_and_the_node():
    world = world_of_two(proxy("u1", constraints=Constraints(selector={"gpu": "yes"})))

    assert verdict(world, "c2").basis.facts == (("proxy", "u1"), ("node", "c2", "n9"))


def test_a_capacity_verdict_cites_the_best_node_and_the_pods_on_that_node():
    world = World()
    world.join("c1", node("n1", cpu=500), node("n2", cpu=900), pod("a", "n2", 300))
    world.proxies("c1", proxy("u1"), proxy("u2", cpu=700))

    fits, lacks = verdict(world, "c1", "u1"), verdict(world, "c1", "u2")

    assert fits.basis.facts == (("node", "c1", "n2"), ("charge", "c1/a"))
    assert to_plain_text(lacks.words).endswith("the best of 2 nodes (n1) has 500m free")
    assert lacks.basis.facts == (("node", "c1", "n1"),)


def test_reservations_count_until_their_delegates_are_observed_as_bound():
    world = World()
    world.join("c1", node("n1"))
    world.proxies("c1", proxy("u1"))
    world.cycle()
    world.proxies("c1", proxy("u2"), proxy("u3"))

    found = verdict(world, "c1", "u3").basis.bookings

    assert [(each.placement, each.name, each.node, each.decision) for each in found] == [
        ("u1.1", "pod-u1", "n1", 2),
        ("u2.1", "pod-u2", "n1", 0),
    ]


def start_elected_pod(world, uid, cluster, node_name):
    world.proxies("c1", proxy(uid, cpu=1, pinned_to=cluster))
    world.cycle()
    world.delegates(cluster, "c1", delegate(f"{uid}.1", node=node_name, requests={"cpu": 1}))


def start_other_pod(world, uid, cluster, node_name):
    world.capacity(cluster, pod(uid, node_name, 1))


def test_a_capacity_verdict_ignores_a_node_of_the_same_name_in_another_cluster():
    world = World()
    for cluster in "c1", "c2":
        world.join(cluster, node("n1"), pod("b", "n1", 1), pod("a", "n1", 1))
        start_elected_pod(world, f"in-{cluster}", cluster, "n1")
    world.proxies("c1", proxy("u1"))

    _, *charges = verdict(world, "c2").basis.facts

    assert charges == [("charge", "c2/b"), ("charge", "c2/a"), ("charge", "in-c2.1")]


@pytest.mark.parametrize("start_pod", [start_other_pod, start_elected_pod])
def test_the_pods_on_other_nodes_add_almost_no_work(start_pod):
    def count_calls_with(pod_count):
        world = World()
        for cluster in "c1", "c2", "c3":
            world.join(cluster, node("best", cpu=2000), node("busy", cpu=1000))
        for number in range(pod_count):
            start_pod(world, f"p{number}", "c1", "busy")
        world.proxies("c1", proxy("u1", cpu=3000))
        assert verdict(world, "c1").basis.facts == (("node", "c1", "best"),)
        return count_calls(lambda: verdict(world, "c1"))

    assert count_calls_with(101) - count_calls_with(1) < 100
