"""With fair sharing, a high priority takes no more than its source's share from other sources."""

import pytest
from msgspec.structs import replace

from mcs.decisions.placement.placer import Placer
from mcs.events.constraints import Dependency, Taint
from mcs.events.decisions import PodPlaced
from mcs.events.observations import ObjectObserved
from tests.log_builder import delegate
from tests.support.shared_fleet import SharedFleet, build_nodes, count_by_source

HIGH = {"priority": 100, "dependencies": (Dependency(kind="PriorityClass", name="high"),)}


def build_fleet(node_cores=1, **policy):
    fleet = SharedFleet(*build_nodes(8 // node_cores, node_cores), reserve_after_s=0, **policy)
    for cluster in ("a", "pool"):
        fleet.capacity(cluster, ObjectObserved(kind="PriorityClass", name="high", value="100"))
    return fleet


def preempt(fleet):
    """Let the victims end until the scheduler plans no more preemptions, and return the victims."""
    victims = []
    while ids := {id for each in fleet.settle() for id in each.victims}:
        victims += [each for each in fleet.running if each.placement in ids]
        fleet.finish(*victims[-len(ids) :])
    return count_by_source(victims)


@pytest.mark.parametrize(
    ("low", "high", "policy", "victims"),
    [
        ("b", "a", {}, 4),
        ("b", "a", {"weights": {"a": 3}}, 6),
        ("pool", "a", {}, 4),
        ("b", "a", {"fair_sharing": False}, 8),
        ("a", "a", {}, 8),
        ("b", "pool", {}, 8),
    ],
)
def test_only_an_owner_preempts_other_sources_beyond_its_share(low, high, policy, victims):
    fleet = build_fleet(**policy)
    fleet.submit(f"{low}/x", 8)
    fleet.settle()

    fleet.submit(f"{high}/x", 20, **HIGH)

    assert preempt(fleet) == {low: victims}


def test_equal_shares_cause_no_preemptions_while_pods_end():
    fleet = build_fleet()
    fleet.submit("a/x", 20, **HIGH)
    fleet.submit("b/x", 20)

    for _ in range(10):
        assert preempt(fleet) == {}
        assert count_by_source(fleet.running) == {"a": 4, "b": 4}
        fleet.finish(fleet.running[0])


@pytest.mark.parametrize(
    ("demand", "victims"),
    [
        ({"count": 4, "is_gang": True}, {"b": 4}),
        ({"count": 8, "is_gang": True}, {}),
        ({"count": 2, "cores": 3}, {"b": 3}),
        ({"cores": 8}, {}),
    ],
)
def test_a_large_job_does_not_preempt_beyond_the_entitlement(demand, victims):
    fleet = build_fleet(node_cores=8)
    fleet.submit("b/x", 8)
    fleet.settle()

    fleet.submit("a/x", **demand, **HIGH)

    assert preempt(fleet) == victims


def test_a_source_at_its_share_does_not_take_the_node_that_a_displaced_booking_needs():
    fleet = build_fleet()
    fleet.submit("a/x", 6, **HIGH)
    fleet.settle()
    fleet.submit("b/x", 2)
    first, second = (each for each in fleet.cycle() if isinstance(each, PodPlaced))
    # kube-scheduler binds the first pod to the node that mcs has booked for the second pod.
    bound = delegate(first.placement, node=second.node, requests=first.requests)
    fleet.delegates("pool", "b", replace(bound, namespace="x"))

    fleet.submit("a/x", **HIGH)

    assert fleet.settle() == []


def reach_share_in_one_cycle():
    """Return a fleet whose last cycle brought `a` to its share, and then refused a pod of `a`."""
    fleet = build_fleet()
    fleet.submit("b/x", 8)
    fleet.settle()
    fleet.submit("a/x", 5, **HIGH)
    assert len([each for each in fleet.cycle() if isinstance(each, PodPlaced)]) == 4
    return fleet


def test_a_pod_is_not_retried_while_its_source_stays_at_its_share(monkeypatch):
    fleet, tried, try_pod = reach_share_in_one_cycle(), [], Placer.try_pod
    monkeypatch.setattr(Placer, "try_pod", lambda *args: tried.append(args) or try_pod(*args))

    fleet.cycle()

    assert tried == []


def test_a_pod_preempts_if_its_source_is_below_its_share_again_in_the_next_cycle():
    fleet = reach_share_in_one_cycle()
    # The pod cannot use the new node, which only lowers the shares.
    [node] = build_nodes(1, 8)
    fleet.capacity("pool", replace(node, name="new", taints=(Taint(key="x", effect="NoSchedule"),)))

    [placed] = (each for each in fleet.cycle() if isinstance(each, PodPlaced))

    assert placed.victims
